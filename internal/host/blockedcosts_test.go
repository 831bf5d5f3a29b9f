package host

import (
	"bufio"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
)

// A worker that blocks again and again keeps its watch. If its server does not own the key, a job takes 16 messages: 6
// to add it, 6 to deliver it, and 4 for the attempt that finds the key empty. The watch needs no read.
func TestCostOfABlockedWorker(t *testing.T) {
	testtier.FullOnly(t)
	const jobs, most = 21, 16
	for _, test := range []struct{ name, create, block, add string }{
		{"stream", "XGROUP CREATE %s g $ MKSTREAM", "XREADGROUP GROUP g c COUNT 1 BLOCK 0 STREAMS %s >", "XADD %s * f job"},
		{"list", "DEL %s", "BLPOP %s 0", "RPUSH %s job"},
	} {
		memnet.Run(t, test.name, func(t *testing.T) {
			r := startCosts(t)
			door := r.Ring[0].Doors()[0]
			worker, producer := redisLines(t, door), redisLines(t, door)
			for _, key := range r.owned { // one for each owner
				producer("DEL "+key, ":")
				producer(fmt.Sprintf(test.create, key)+"\r\nECHO created", "created")
				var costs []float64
				for range jobs {
					costs = append(costs, r.count(t, 1, func() {
						worker(fmt.Sprintf(test.block, key), "")
						for producer("INFO clients", "blocked_clients:") != "1" { // the test's timeout ends this loop
							time.Sleep(time.Millisecond)
						}
						producer(fmt.Sprintf(test.add, key), "")
						worker("", "job")
					})[messages])
				}
				// The median ignores the first job, the ring's maintenance, and responses that are counted for the next job.
				slices.Sort(costs)
				t.Logf("%s: %v messages", key, costs)
				if median := costs[jobs/2]; median == 0 || median > most {
					t.Errorf("a job on %s takes %v messages, want at most %d", key, median, most)
				}
			}
		})
	}
}

// redisLines connects to a Redis port. The function that it returns sends a command unless that is empty. Given a
// prefix, the function then skips to the next line of the replies that has the prefix, and returns the rest of it.
func redisLines(t *testing.T, door *Door) func(command, prefix string) string {
	c := visit(t, door)
	replies := bufio.NewReader(c)
	return func(command, prefix string) string {
		if command != "" {
			if _, err := fmt.Fprintf(c, "%s\r\n", command); err != nil {
				t.Fatal(err)
			}
		}
		for prefix != "" {
			line, err := replies.ReadString('\n')
			if err != nil || line[0] == '-' {
				t.Fatalf("%s: %q, %v", command, line, err)
			}
			if rest, ok := strings.CutPrefix(line, prefix); ok {
				return strings.TrimSpace(rest)
			}
		}
		return ""
	}
}
