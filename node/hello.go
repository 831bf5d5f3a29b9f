package node

import (
	"context"
	"time"
)

// helloTimeout is the timeout for the handshakes of Greet.
const helloTimeout = 2 * time.Second

// Greet performs a handshake with each address concurrently, and returns the outcomes in the order of addrs.
func (j *Joiner) Greet(ctx context.Context, addrs []string) []Greeting {
	rt := j.Process.env.Runtime
	ctx, cancel := rt.WithTimeout(ctx, helloTimeout)
	defer cancel()
	answers := make([]Greeting, len(addrs))
	rt.Gather(len(addrs), func(i int) error {
		g, began := &answers[i], rt.Now()
		g.Asked = addrs[i]
		g.Hello, g.Err = j.Around.Hello(ctx, addrs[i])
		now := rt.Now()
		g.Took, g.Ahead = now.Sub(began), g.Clock.Sub(now.Round(0))
		return g.Err
	}, nil, func(int, error) (enough bool) { return false })
	return answers
}
