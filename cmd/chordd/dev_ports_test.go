package main

import (
	"context"
	"net"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/internal/testutil/memnet"
)

// The network imitates Windows. Redis and memcached listen on all addresses, which does not prevent listening on
// 127.0.0.1, and Hyper-V has reserved the Sentinel port.
func TestDevSkipsSharedAndReservedPorts(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		plain := network.Current()
		windows := plain
		windows.SharesPorts = true
		windows.Dial = func(ctx context.Context, protocol, addr string) (net.Conn, error) {
			if addr == "127.0.0.1:6379" || addr == "127.0.0.1:11211" {
				conn, _ := net.Pipe()
				return conn, nil
			}
			return plain.Dial(ctx, protocol, addr)
		}
		windows.Listen = func(protocol, addr string) (net.Listener, error) {
			if addr == "127.0.0.1:26379" {
				return nil, &net.OpError{Op: "listen", Net: protocol, Err: platform.EACCES}
			}
			return plain.Listen(protocol, addr)
		}
		t.Cleanup(network.Replace(windows))

		var banner strings.Builder
		printBanner(&banner, startDevForTest(t, "--listen", "127.0.0.1:7400", "--dev-servers", "2"), DefaultConfig(), false)
		for _, want := range []string{
			"already in use, so skipped: 127.0.0.1:6379, 11211\n",
			"not permitted, so skipped: 127.0.0.1:26379\n",
			"Sentinel       127.0.0.1:26380\n",
			"redis-cli -p 6380 ",
		} {
			if !strings.Contains(banner.String(), want) {
				t.Errorf("no %q in:\n%s", want, &banner)
			}
		}
	})
}
