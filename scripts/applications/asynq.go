//go:build ignore

// See ../applications.sh for the protocol.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/hibiken/asynq"
)

func main() {
	// On a busy machine, a failover can outlast the default timeout of 3 s. A task that was being fetched is then not
	// lost, but asynq takes minutes to recover it.
	redis := asynq.RedisClientOpt{Addr: strings.TrimPrefix(os.Getenv("REDIS_URL"), "redis://"), ReadTimeout: time.Minute}
	if os.Args[1] == "send" {
		send(asynq.NewClient(redis))
	} else if err := asynq.NewServer(redis, asynq.Config{}).Run(asynq.HandlerFunc(run)); err != nil {
		log.Fatal(err)
	}
}

func send(client *asynq.Client) {
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		task := asynq.NewTask("task", []byte(lines.Text()))
		for _, err := client.Enqueue(task); err != nil; _, err = client.Enqueue(task) {
			log.Print(err) // the task may have been queued, so it may run twice
			time.Sleep(100 * time.Millisecond)
		}
	}
}

func run(_ context.Context, t *asynq.Task) error {
	task := string(t.Payload())
	if strings.HasPrefix(task, "held") && os.Getenv("HELD") != "" {
		if err := record("HELD", task); err != nil {
			return err
		}
		select {} // asynq returns the task to its queue when the shutdown timeout has passed
	}
	time.Sleep(10 * time.Millisecond)
	return record("DONE", task)
}

func record(file, task string) error {
	f, err := os.OpenFile(os.Getenv(file), os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = fmt.Fprintln(f, task)
	return err
}
