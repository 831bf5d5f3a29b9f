package main

import (
	"context"
	"io"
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

// Dozens of clients send such small batches that 30,000 calls make this process the bottleneck: it then takes the servers'
// CPU time, while they have room for more work. A crowd of more than manyClients therefore has fewer calls in flight.
const (
	manyClients    = 12
	maxCallsOfMany = 10_000
)

// callsPerClient returns how many calls each of so many clients may have in flight.
func callsPerClient(clients, valueBytes int) int {
	calls := maxCalls
	if clients > manyClients {
		calls = maxCallsOfMany
	}
	return max(1, min(calls, maxCallBytes/valueBytes)/clients)
}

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
	"delete": func(ctx context.Context, c *chord.Client, key string, _ []byte) error {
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
	"delete": func(ctx context.Context, c *grpc.ClientConn, key string, _ []byte) error {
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
		w.setup = callDriver(dial, data, cases["set"])
	} else {
		data.keys *= unloadedSpread
	}
	steps := []call[C]{cases[d.command]}
	if d.command == "delete" {
		steps = []call[C]{cases["set"], cases["delete"]}
	}
	w.request = callDriver(dial, data, steps...)
	return w
}

// callDriver makes each worker apply the steps to one key after another. Each step counts as a request, because it queues
// separately: a server that is busy with first steps is not idle.
func callDriver[C io.Closer](dial func(string) (C, error), data dataset, steps ...call[C]) driver {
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
			var key string
			for step, more := 0, true; more; _, more = <-requests {
				if step == 0 {
					key = data.key(int(c.crowd.serial.Add(1)) % data.keys)
				}
				c.finish(outcomeOf(steps[step](ctx, conn, key, value)), 1)
				step = (step + 1) % len(steps)
			}
		}
		spare := callsPerClient(len(c.crowd.clients), len(value))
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
