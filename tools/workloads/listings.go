package main

import (
	"errors"
	"fmt"
	"time"
)

// listing returns a trial in which one client repeatedly lists the keys that the workload "load" has written. An
// operation is one key.
func listing(list func(*conn) (int, error), keys int) func(*system, int, time.Duration) (sample, error) {
	return func(s *system, _ int, duration time.Duration) (sample, error) {
		c, err := s.login.dial(s.addrs[0])
		if err != nil {
			return sample{}, err
		}
		defer c.Close()
		return s.timed(func() (listed int, _ error) {
			for end := time.Now().Add(duration); time.Now().Before(end); listed += keys {
				n, err := list(c)
				if err != nil {
					return 0, err
				}
				if n < keys { // SCAN may return a key twice
					return 0, fmt.Errorf("listed only %d of %d keys; the workload load must run first", n, keys)
				}
			}
			return listed, nil
		})
	}
}

func listWithKeys(c *conn) (int, error) {
	r, err := c.ask(command{"KEYS", "k*"})
	return len(r.items), err
}

func listWithScan(c *conn) (n int, _ error) {
	for cursor, more := "0", true; more; more = cursor != "0" {
		r, err := c.ask(command{"SCAN", cursor, "COUNT", "1000"})
		if err != nil {
			return 0, err
		}
		if len(r.items) != 2 {
			return 0, errors.New("the reply to SCAN is not a cursor and a list")
		}
		cursor, n = r.items[0].text, n+len(r.items[1].items)
	}
	return n, nil
}

// ask sends one command and parses its reply.
func (c *conn) ask(words command) (reply, error) {
	_ = c.SetDeadline(time.Now().Add(replyTimeout)) // fails only on a closed connection
	if err := c.send(words); err != nil {
		return reply{}, err
	}
	return c.read()
}
