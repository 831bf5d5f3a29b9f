package resp

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/door"
)

// timedRing delays each operation, and records when it ran for the commands whose numbers its keys contain.
type timedRing struct {
	door.Ring
	mu    sync.Mutex
	spans map[int][]*span
}

type span struct{ began, ended time.Time }

var commandNumber = regexp.MustCompile(`<(\d+)>`)

func (r *timedRing) Do(ctx context.Context, op node.Op) (node.Result, error) {
	began, numbers := time.Now(), commandNumber.FindAllStringSubmatch(string(op.Key)+string(op.Value), -1)
	time.Sleep(time.Millisecond)
	result, err := r.Ring.Do(ctx, op)
	ran := &span{began, time.Now()}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, match := range numbers {
		n, _ := strconv.Atoi(match[1]) // it consists of digits
		r.spans[n] = append(r.spans[n], ran)
	}
	return result, err
}

// numberedCommand is a command of randomPipeline.
type numberedCommand struct {
	barriers int // before it
	writes   bool
}

// randomPipeline returns commands with barriers between them. The keys of each command contain its index.
func randomPipeline(rng *rand.Rand) (text string, commands []numberedCommand) {
	pick := func(list ...string) string { return list[rng.IntN(len(list))] }
	barriers, inMulti := 0, false
	for len(commands) < 8 || inMulti {
		if rng.IntN(2) == 0 {
			line := "exec"
			if !inMulti {
				line = pick("multi", "multi", "multi", "select 0", "select 1", "select 16", "select 17")
			}
			text, barriers, inMulti = text+line+";", barriers+1, line == "multi"
			continue
		}
		line, writes := pick("get @", "exists @", "mget @ @2", "hget @h f", "sunion @s @t"), rng.IntN(2) == 0
		if writes {
			line = pick("set @ v", "del @", "mset @ v @2 v", "hset @h f v", `eval "redis.call('del',KEYS[1])" 1 @`,
				`eval "redis.call('del',ARGV[1])" 0 @`)
		}
		text += strings.ReplaceAll(line, "@", fmt.Sprintf("%s<%d>", pick("{a}", "{a}", "{a}", "{b}", ""), len(commands))) + ";"
		commands = append(commands, numberedCommand{barriers, writes})
	}
	return text, commands
}

// Two commands with a barrier between them are in one program or run one after the other, unless both are reads.
func TestBarriersKeepOrder(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		p := doortest.New(t)
		timed := &timedRing{Ring: p}
		c := newDoor(t, p, Config{Keys: localKeys(timed)}).talk(t)
		for seed := range uint64(testtier.Pick(200, 5000)) {
			text, commands := randomPipeline(rand.New(rand.NewPCG(seed, 0)))
			timed.spans = make(map[int][]*span)
			if got := c.send(pipelineOf(1, text+"select 0")); hasError(got) || len(timed.spans) != len(commands) {
				t.Fatalf("%s: %d commands ran, and replied %q", text, len(timed.spans), got)
			}
			for j, later := range commands {
				for i, earlier := range commands[:j] {
					ordered := earlier.barriers < later.barriers && (earlier.writes || later.writes)
					first, second := timed.spans[i][len(timed.spans[i])-1], timed.spans[j][len(timed.spans[j])-1]
					if ordered && first != second && second.began.Before(first.ended) {
						t.Fatalf("seed %d: command %d did not wait for command %d in %s", seed, j, i, text)
					}
				}
			}
		}
	})
}

// A command that is denied does not fail those that a barrier has put in its program.
func TestDeniedCommandBetweenBarriers(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		d, login := withTokens(t)
		c := d.talk(t)
		c.send(login(access.Grant{Role: access.Client, Name: "log", Write: []string{"{t}a"}}))
		got := c.say(pipelineOf(1, "incr {t}a;select 0;incr {t}b;multi;incr {t}a;exec"))
		if !strings.HasPrefix(got, ":1 +OK -NOPERM") || !strings.HasSuffix(got, "+OK +QUEUED *1 :2") {
			t.Errorf("got %s", got)
		}
	})
}

// A pipeline that takes many timeouts succeeds while its client is connected. If the client leaves, no write begins
// later than a second after one timeout.
func TestLongOrderedPipeline(t *testing.T) {
	const timeout, transactions = 4500 * time.Millisecond, 100
	for _, commit := range []time.Duration{100 * time.Millisecond, timeout * 2 / 3} {
		for _, client := range []string{"stays", "half-closes", "leaves"} {
			inBubble(t, func(t *testing.T) {
				var lastWrite atomic.Int64
				p := doortest.New(t)
				d := newDoor(t, p, Config{Keys: localKeys(faulty{p, func(*node.Op) error {
					lastWrite.Store(time.Now().UnixNano())
					time.Sleep(commit)
					return nil
				}})})
				c, n := serveSockets(t, door.Config{Open: d.Session, Timeout: timeout}).dial(t), min(transactions, int(3*timeout/commit))
				_, _ = io.WriteString(c, pipelineOf(n, "multi;set k# v;exec")) // if it fails, the replies are missing
				replies := bufio.NewReader(c)
				switch client {
				case "leaves":
					time.Sleep(time.Second)
					_ = c.Close() // on purpose
					left := time.Now()
					time.Sleep(4 * timeout)
					if late := time.Unix(0, lastWrite.Load()).Sub(left); late > timeout+time.Second {
						t.Errorf("commits of %v: a write began %v after the client had left", commit, late)
					}
					return
				case "half-closes":
					_ = c.CloseWrite() // never fails
				}
				want := pipelineOf(n, "+OK;+QUEUED;*1;+OK")
				if got, err := replies.Peek(len(want)); string(got) != want {
					t.Errorf("commits of %v, and the client %s: got %q, %v", commit, client, got, err)
				}
			})
		}
	}
}

// A client that has turned its replies off may leave at once, however long its commands take.
func TestSilentPipelineOutlivesItsClient(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		p := doortest.New(t)
		d := newDoor(t, p, Config{Keys: localKeys(faulty{p, func(*node.Op) error {
			time.Sleep(300 * time.Millisecond)
			return nil
		}})})
		c := serveSockets(t, door.Config{Open: d.Session, Timeout: time.Second}).dial(t)
		_, _ = io.WriteString(c, pipelineOf(1, "set k v;client reply off")+pipelineOf(10, "multi;set k# v;exec")) // checked below
		time.Sleep(time.Millisecond)
		_ = c.Close() // on purpose
		time.Sleep(5 * time.Second)
		d.talk(t).want(":1", "exists", "k10")
	})
}
