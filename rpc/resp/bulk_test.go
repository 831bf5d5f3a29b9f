package resp

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/rpc/door"
)

// onKeys returns a command with a suffix after each of so many new keys.
func onKeys(name string, client, keys int, suffix string) string {
	var text strings.Builder
	text.WriteString(name)
	for i := range keys {
		fmt.Fprintf(&text, " %d:%d%s", client, i, suffix)
	}
	return text.String() + "\r\n"
}

func limitedDoor(t *testing.T, perOp time.Duration) *Door {
	p := doortest.New(t)
	return newDoor(t, p, Config{Keys: door.NewLocalKeys(p, &doortest.Limited{Core: p.Core, PerOp: perOp})})
}

func serverWithTimeout(t *testing.T, d *Door, admission *load.Admission, timeout time.Duration) *door.Server {
	server := door.NewServer(door.Config{Open: d.Session, Timeout: timeout})
	server.Internal(contract.InModule{}).ShareAdmission(admission)
	t.Cleanup(func() { server.Stop(context.Background()) })
	return server
}

// Each bulk command is as much work as the timeout of the other client allows, or more, and that client never pauses. The
// writes together are more than fits in their own timeout, and none may be applied in part.
func TestBulkCommandsDelayNoOtherClient(t *testing.T) {
	const clients, perWrite = 8, 400 * time.Microsecond
	for name, test := range map[string]struct {
		keys          int
		perOp         time.Duration
		suffix, reply string
	}{
		"mset": {2000, perWrite, " v", "+OK\r\n"},
		"mget": {4000, perWrite / 4, "", "*4000\r\n" + strings.Repeat("$-1\r\n", 4000)},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				d := limitedDoor(t, test.perOp)
				server, admission := admittingServer(t, d)
				impatient := serverWithTimeout(t, d, admission, 400*time.Millisecond)
				small := func() {
					if got := pipeThrough(impatient, "set k "+strings.Repeat("v", 10<<10)+"\r\n"); hasError(got) {
						t.Fatalf("the other client got %q", got)
					}
				}
				small()
				replies := make(chan string, clients)
				var bulk sync.WaitGroup
				defer bulk.Wait()
				for c := range clients {
					bulk.Go(func() { replies <- pipeThrough(server, onKeys(name, c, test.keys, test.suffix)) })
				}
				for len(replies) < clients {
					small()
				}
				served := 0
				for range clients {
					switch got := strings.TrimSuffix(<-replies, "+OK\r\n"); got {
					case test.reply:
						served++
					case "-" + string(errOverloaded) + "\r\n":
					default:
						t.Errorf("a bulk command got %.100q", got)
					}
				}
				if served < clients/2 {
					t.Errorf("%d bulk commands were served", served)
				}
			})
		})
	}
}

func TestBurstThatFitsItsTimeoutIsServed(t *testing.T) {
	const clients, keys = 40, 100
	for _, timeout := range []time.Duration{2 * time.Second, defaultRespTimeout} {
		inBubble(t, func(t *testing.T) {
			server := serverWithTimeout(t, limitedDoor(t, timeout*9/10/(clients*keys)), new(load.Admission), timeout)
			var all sync.WaitGroup
			for c := range clients {
				all.Go(func() {
					if got := pipeThrough(server, onKeys("mset", c, keys, " v")); hasError(got) {
						t.Errorf("with a timeout of %v: got %q", timeout, got)
					}
				})
			}
			all.Wait()
		})
	}
}

func TestEveryCommandHasACostOrIsTimed(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		for _, top := range start(t).commands {
			list := top.sub
			if list == nil {
				list = []command{*top}
			}
			for _, cmd := range list {
				// EXEC has the cost of its commands, WAIT mostly sleeps, and the rest only send a fixed reply.
				trivial := cmd.Group == "transactions" || strings.HasSuffix(cmd.Name, "|help") ||
					slices.Contains([]string{"wait", "script|kill", "function|flush"}, cmd.Name)
				if cmd.cost == 0 && !isHousekeeping(&cmd) && !trivial {
					t.Errorf("%s is free", cmd.Name)
				}
			}
		}
	})
}

func TestCostFollowsWork(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		d := start(t)
		server, _ := admittingServer(t, d)
		cost := func(words ...string) load.Cost {
			var args [][]byte
			for _, word := range words {
				args = append(args, []byte(word))
			}
			cmd, err := d.commands.resolve(args)
			if err != nil {
				t.Fatal(err)
			}
			return d.costOf(cmd, args, totalLen(args))
		}
		if small, large := cost("scan", "0"), cost("scan", "0", "count", "10000"); large < 10*small {
			t.Errorf("pages of SCAN cost %d and %d", small, large)
		}
		if short, long := cost("script", "load", "return"), cost("script", "load", strings.Repeat("a=1 ", 5000)); long < 100*short {
			t.Errorf("compilations cost %d and %d", short, long)
		}

		const quick, slow = "return 1", "for i=1,200000 do end return 1"
		for _, script := range []string{quick, slow} {
			if got := cost("eval", script, "1", "k"); got < newScriptCost {
				t.Errorf("%q costs %d before its first run", script, got)
			}
			if got := pipeThrough(server, fmt.Sprintf("eval %q 1 k\r\n", script)); hasError(got) {
				t.Fatal(got)
			}
		}
		if cheap, costly := cost("eval", quick, "1", "k"), cost("eval", slow, "1", "k"); cheap != load.Program || costly < 20*cheap {
			t.Errorf("the scripts cost %d and %d", cheap, costly)
		}
	})
}
