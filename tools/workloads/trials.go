package main

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"
)

// This file has the workloads that are not a loop of independent clients. Any failure in them ends the comparison.

// timed measures a function that returns the number of its operations.
func (s *system) timed(run func() (operations int, err error)) (sample, error) {
	m := s.startMeter()
	before, began := s.usages(), time.Now()
	operations, err := run()
	if err != nil {
		return sample{}, err
	}
	result := summarize([]tally{{inTime: operations}}, time.Since(began), highest(before, s.usages()))
	result.costs, err = m.stop(operations)
	return result, err
}

// load writes a dataset once. An operation is one key.
func (s *system) load(d *dataset, keys int) (sample, error) {
	return s.timed(func() (int, error) { return keys, s.write(d) })
}

// crowd connects all clients, and keeps them connected until each has written a key and read it back.
func (s *system) crowd(clients int, _ time.Duration) (sample, error) {
	return s.timed(func() (int, error) {
		return clients, s.connect(clients, nil, func(i int, c *conn) error {
			_ = c.SetDeadline(time.Now().Add(replyTimeout)) // fails only on a closed connection
			key := fmt.Sprint("client", i)
			err := c.send(command{"SET", key, key}, command{"GET", key})
			if err = cmp.Or(c.expect("+OK\r\n"+bulkString(key)), err); err != nil {
				return fmt.Errorf("client %d of %d: %w", i+1, clients, err)
			}
			return nil
		})
	})
}

func bulkString(s string) string { return fmt.Sprintf("$%d\r\n%s\r\n", len(s), s) }

const (
	channel = "news"
	// burstMessages is the length of the publisher's pipelines. Their messages fit in a subscriber's socket buffer.
	burstMessages = 250
)

// fanOut publishes at the last address to subscribers at the first. An operation is one delivery.
func (s *system) fanOut(clients int, duration time.Duration) (sample, error) {
	deadline := time.Now().Add(duration + replyTimeout)
	subscribers := make([]*conn, clients)
	for i := range subscribers {
		c, err := s.login.dial(s.addrs[0])
		if err != nil {
			return sample{}, err
		}
		defer c.Close()
		subscribers[i] = c
		_ = c.SetDeadline(deadline) // fails only on a closed connection
		err = c.send(command{"SUBSCRIBE", channel})
		if err = cmp.Or(err, c.expect("*3\r\n"+bulkString("subscribe")+bulkString(channel)+":1\r\n")); err != nil {
			return sample{}, err
		}
	}
	publisher, err := s.login.dial(s.addrs[len(s.addrs)-1])
	if err != nil {
		return sample{}, err
	}
	defer publisher.Close()
	_ = publisher.SetDeadline(deadline)
	return s.timed(func() (deliveries int, err error) {
		for end := time.Now().Add(duration); err == nil && time.Now().Before(end); deliveries += burstMessages * clients {
			err = broadcast(publisher, subscribers)
		}
		return deliveries, err
	})
}

// broadcast publishes one pipeline of messages, and checks that each subscriber gets all of them in order.
func broadcast(publisher *conn, subscribers []*conn) error {
	var commands []command
	var want strings.Builder
	for i := range burstMessages {
		commands = append(commands, command{"PUBLISH", channel, fmt.Sprint(i)})
		want.WriteString("*3\r\n" + bulkString("message") + bulkString(channel) + bulkString(fmt.Sprint(i)))
	}
	o, err := publisher.do(commands)
	if err != nil {
		return err
	}
	if o.failure != "" {
		return errors.New(o.failure)
	}
	for i, c := range subscribers {
		if err := c.expect(want.String()); err != nil {
			return fmt.Errorf("subscriber %d: %w", i+1, err)
		}
	}
	return nil
}
