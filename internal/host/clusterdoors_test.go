package host

import (
	"bufio"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/memnet"
)

// All processes tell clients of clusters the same, and leave a dead one out long before gossip knows that it is.
func TestClusterDoors(t *testing.T) { memnet.Bubble(t, testClusterDoors) }

func testClusterDoors(t *testing.T) {
	l := startLab(t, 3, func(c *Config) {
		c.Resp, c.RespCluster, c.GossipPace = "127.0.0.1:0", "127.0.0.1:0", time.Minute
	})
	agree := func(ring []*process, want int) {
		t.Helper()
		eventually(t, func() error {
			first := ""
			for _, p := range ring {
				for _, d := range p.Doors() {
					nodes := strings.Replace(said(t, d, "CLUSTER NODES"), "myself,", "", 1)
					if n := strings.Count(nodes, "connected"); n != want {
						return fmt.Errorf("%s names %d processes, want %d:\n%s", d.Setting, n, want, nodes)
					}
					if first == "" {
						first = nodes
					}
					if nodes != first {
						return fmt.Errorf("one says\n%s, and another\n%s", first, nodes)
					}
				}
			}
			return nil
		})
	}
	agree(l.Ring, 3)
	if err := l.Kill(l.Ring[1].local.Identity.String()); err != nil {
		t.Fatal(err)
	}
	agree([]*process{l.Ring[0], l.Ring[2]}, 2)
}

// said returns the reply to a command at a door of Redis: a text.
func said(t *testing.T, d *Door, command string) string {
	t.Helper()
	c := visit(t, d)
	defer c.Close()
	if _, err := io.WriteString(c, command+"\r\n"); err != nil {
		t.Fatal(err)
	}
	in, size := bufio.NewReader(c), 0
	if _, err := fmt.Fscanf(in, "$%d\r\n", &size); err != nil {
		t.Fatal(err)
	}
	text := make([]byte, size)
	if _, err := io.ReadFull(in, text); err != nil {
		t.Fatal(err)
	}
	return string(text)
}
