package main

import (
	"context"
	"io"
	"strconv"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/chordkv/chord"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// Each call in flight needs a goroutine and copies of its value, so a crowd's further calls wait in its backlog.
const (
	maxCalls     = 30_000
	maxCallBytes = 256 << 20
)

// A call is one request of the Go client or of a plain gRPC client.
type call[C io.Closer] func(ctx context.Context, c C, key string, value []byte) error

var goCases = map[string]call[*chord.Client]{
	"get": func(ctx context.Context, c *chord.Client, key string, _ []byte) error {
		_, err := c.Get(ctx, key)
		return err
	},
	"set": func(ctx context.Context, c *chord.Client, key string, value []byte) error {
		return c.Put(ctx, key, value)
	},
	"delete": func(ctx context.Context, c *chord.Client, key string, value []byte) error {
		if err := c.Put(ctx, key, value); err != nil {
			return err
		}
		return c.Delete(ctx, key)
	},
	"incr": func(ctx context.Context, c *chord.Client, key string, _ []byte) error {
		_, err := c.Increment(ctx, key, 1)
		return err
	},
	"touch": func(ctx context.Context, c *chord.Client, key string, _ []byte) error {
		return c.Touch(ctx, key, time.Hour)
	},
	"txn": func(ctx context.Context, c *chord.Client, key string, value []byte) error {
		return c.Txn(ctx, chord.Put("{"+key+"}a", value), chord.Put("{"+key+"}b", value))
	},
}

// These calls have no deadline, so that every error is the server's.
var grpcCases = map[string]call[*grpc.ClientConn]{
	"get": func(ctx context.Context, c *grpc.ClientConn, key string, _ []byte) error {
		_, err := chordv1.NewKVServiceClient(c).Get(ctx, &chordv1.GetRequest{Key: []byte(key)})
		return err
	},
	"set": grpcPut,
	"delete": func(ctx context.Context, c *grpc.ClientConn, key string, value []byte) error {
		if err := grpcPut(ctx, c, key, value); err != nil {
			return err
		}
		_, err := chordv1.NewKVServiceClient(c).Delete(ctx, &chordv1.DeleteRequest{Key: []byte(key)})
		return err
	},
}

func grpcPut(ctx context.Context, c *grpc.ClientConn, key string, value []byte) error {
	_, err := chordv1.NewKVServiceClient(c).Put(ctx, &chordv1.PutRequest{Key: []byte(key), Value: value})
	return err
}

func dialGo(addr string) (*chord.Client, error) { return chord.Dial(addr) }

func dialGRPC(addr string) (*grpc.ClientConn, error) {
	return grpc.NewClient("passthrough:///"+addr, grpc.WithTransportCredentials(insecure.NewCredentials()))
}

func callWorkload[C io.Closer](dial func(string) (C, error), cases map[string]call[C], d draw, data dataset) workload {
	w := workload{timeout: 5 * time.Second}
	if d.command == "get" || d.command == "touch" {
		w.setup = callDriver(dial, cases["set"], data)
	} else {
		data.keys *= unloadedSpread
	}
	w.request = callDriver(dial, cases[d.command], data)
	return w
}

func callDriver[C io.Closer](dial func(string) (C, error), do call[C], data dataset) driver {
	value := []byte(data.value)
	return func(ctx context.Context, c *client, addr string) error {
		conn, err := dial(addr)
		if err != nil {
			return err
		}
		// Workers are reused, because growing a new goroutine's stack is a large part of the cost of a call.
		var workers sync.WaitGroup
		defer workers.Wait()
		defer conn.Close()
		requests := make(chan struct{})
		defer close(requests)
		work := func() {
			for more := true; more; _, more = <-requests {
				key := data.prefix + strconv.Itoa(int(c.crowd.serial.Add(1))%data.keys)
				c.finish(outcomeOf(do(ctx, conn, key, value)), 1)
			}
		}
		spare := max(1, min(maxCalls, maxCallBytes/len(value))/len(c.crowd.clients))
		for {
			if n := c.take(ctx, 1); n == 0 {
				return ctx.Err()
			}
			if spare == 0 {
				requests <- struct{}{} // every call returns when the context ends
				continue
			}
			select {
			case requests <- struct{}{}:
			default:
				spare--
				workers.Go(work)
			}
		}
	}
}
