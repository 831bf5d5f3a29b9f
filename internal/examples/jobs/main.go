package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/chordkv/chord"
)

const (
	jobs      = 10_000
	shards    = 64
	batchSize = 20 // jobs per transaction
)

type worker struct {
	client *chord.Client
	name   string
	do     func(job string) (result []byte)
	log    *log.Logger
}

// serve works on this worker's shards until ctx ends.
func (w *worker) serve(ctx context.Context) error {
	service, err := w.client.Service(ctx, "jobs", shards)
	if err != nil {
		return err
	}
	defer service.Close()
	var byShard [shards][]string
	for i := range jobs {
		job := fmt.Sprint("job-", i)
		index := service.ShardOf(job)
		byShard[index] = append(byShard[index], job)
	}
	return service.Serve(ctx, w.name, func(ctx context.Context, shard *chord.Shard) {
		if err := w.work(ctx, shard, byShard[shard.Index]); err != nil && ctx.Err() == nil {
			w.log.Print(err)
			return // the shard starts again
		}
		<-ctx.Done()
	})
}

// work continues where the shard's previous owner has stopped. A job may run twice after a crash, but the results and
// the progress change in one fenced transaction, so only one result is stored.
func (w *worker) work(ctx context.Context, shard *chord.Shard, jobs []string) error {
	done := 0
	progress, err := w.client.Get(ctx, shard.Key("done"))
	if err == nil {
		done, err = strconv.Atoi(string(progress))
	}
	if err != nil && !errors.Is(err, chord.ErrNotFound) {
		return err
	}
	for batch := range slices.Chunk(jobs[done:], batchSize) {
		if ctx.Err() != nil {
			return nil // the shard is moving
		}
		done += len(batch)
		ops := []chord.Op{chord.Put(shard.Key("done"), []byte(strconv.Itoa(done)))}
		for _, job := range batch {
			ops = append(ops, chord.Put(shard.Key(job), w.do(job)))
		}
		if err := shard.Txn(ops...); err != nil {
			return err
		}
		w.log.Printf("%s: shard %d: %d of %d jobs are done", w.name, shard.Index, done, len(jobs))
	}
	return nil
}

func main() {
	addr := flag.String("ring", "127.0.0.1:7400", "address of a server")
	name := flag.String("name", fmt.Sprint("worker-", os.Getpid()), "unique name of this worker")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	do := func(job string) []byte {
		time.Sleep(100 * time.Millisecond) // your work goes here
		return []byte(job + " was done by " + *name)
	}
	client, err := chord.Dial(*addr)
	if err == nil {
		w := &worker{client: client, name: *name, do: do, log: log.Default()}
		err = errors.Join(w.serve(ctx), client.Close())
	}
	if err != nil {
		log.Fatal(err)
	}
}
