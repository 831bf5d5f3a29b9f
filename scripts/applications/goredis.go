//go:build ignore

// See ../applications.sh for the protocol. This driver has only the role "send". A task is one write, which adds the
// task's name to the set "writes".
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"net"
	"os"
	"time"

	"github.com/redis/go-redis/v9"
)

func main() {
	client := connect()
	done, err := os.OpenFile(os.Getenv("DONE"), os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		log.Fatal(err)
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		write := func() error { return client.SAdd(context.Background(), "writes", lines.Text()).Err() }
		for err := write(); err != nil; err = write() {
			log.Print(err)
			time.Sleep(100 * time.Millisecond)
		}
		if _, err := fmt.Fprintln(done, lines.Text()); err != nil {
			log.Fatal(err)
		}
		fmt.Println(lines.Text())
	}
}

func connect() *redis.Client {
	if os.Getenv("SENTINEL") != "" {
		return newClient()
	}
	options, err := redis.ParseURL(os.Getenv("REDIS_URL"))
	if err != nil {
		log.Fatal(err)
	}
	return redis.NewClient(options)
}

func newClient() *redis.Client {
	return redis.NewFailoverClient(&redis.FailoverOptions{
		MasterName:    "mymaster",
		SentinelAddrs: []string{"10.0.0.1:26379", "10.0.0.2:26379", "10.0.0.3:26379"},
		Password:      os.Getenv("REDIS_PASSWORD"),
		ReadTimeout:   time.Second,
		Dialer:        (&net.Dialer{Timeout: time.Second}).DialContext,
		DialerRetries: 1,
		DialTimeout:   20 * time.Second, // includes all attempts to ask a failed Sentinel
	})
}
