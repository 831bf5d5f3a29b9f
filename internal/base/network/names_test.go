package network

import (
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
)

func TestResolve(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		type step struct {
			name   string
			delay  time.Duration // of DNS
			answer string
			want   string
			took   time.Duration
		}
		steps := make(chan step, 1)
		defer Replace(Stack{Lookup: func(context.Context, string) ([]net.IPAddr, error) {
			s := <-steps
			time.Sleep(s.delay)
			if ip := net.ParseIP(s.answer); ip != nil {
				return []net.IPAddr{{IP: ip}}, nil
			}
			return nil, &net.DNSError{IsNotFound: s.answer == "NXDOMAIN"}
		}})()
		for _, s := range []step{
			{"too slow for the first caller", 3 * time.Second, "10.0.0.1", "", time.Second},
			{"the late answer serves", 0, "10.0.0.1", "10.0.0.1", 0},
			{"a prompt answer wins", time.Millisecond, "10.0.0.2", "10.0.0.2", time.Millisecond},
			{"failure", 0, "SERVFAIL", "10.0.0.2", 0},
			{"slow again", 3 * time.Second, "10.0.0.3", "10.0.0.2", patience},
			{"failure after a late answer", 0, "SERVFAIL", "10.0.0.3", 0},
			{"removed", 0, "NXDOMAIN", "", 0},
			{"stays removed", 0, "SERVFAIL", "", 0},
		} {
			steps <- s
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			began, got := time.Now(), ""
			if ips, err := Resolve(ctx, "a.test"); err == nil {
				got = ips[0].String()
			}
			cancel()
			if took := time.Since(began); got != s.want || took != s.took {
				t.Errorf("%s: got %q after %v, want %q after %v", s.name, got, took, s.want, s.took)
			}
			time.Sleep(time.Minute)
		}
	})
}

func TestNamesAreBounded(t *testing.T) {
	defer Replace(Stack{})()
	for i := range maxNames + 10 {
		Recall(fmt.Sprint("host", i), []net.IPAddr{{IP: net.IPv6loopback}})
	}
	if got := len(names().byHost); got != maxNames {
		t.Errorf("got %d names, want %d", got, maxNames)
	}
}
