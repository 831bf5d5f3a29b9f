package resp

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/door"
)

// spy is a server that records the operations that a frontend sends, and can change their outcomes.
type spy struct {
	*doortest.Process

	mu      sync.Mutex
	batches [][]node.Op
	faults  []fault // for the next programs
}

// fault makes an attempt fail with err, after or instead of executing it.
type fault struct {
	executed bool
	err      error
}

var (
	lostReply = fault{true, fmt.Errorf("%w: %w", node.ErrUnknown, node.ErrUnreachable)}
	notSent   = fault{false, node.ErrUnreachable}
	oldOwner  = fault{false, node.ErrInvalid}
)

func startSpy(t *testing.T) (*spy, talk) {
	s := &spy{Process: doortest.New(t)}
	return s, newDoor(t, s.Process, Config{Keys: localKeys(s)}).talk(t)
}

func (s *spy) Do(ctx context.Context, op node.Op) (node.Result, error) {
	a := s.DoBatch(ctx, []node.Op{op})[0]
	return a.Result, a.Err
}

func (s *spy) DoBatch(ctx context.Context, ops []node.Op) []node.Answer {
	answers, faults := make([]node.Answer, len(ops)), make([]fault, len(ops))
	s.mu.Lock()
	s.batches = append(s.batches, slices.Clone(ops))
	for i, op := range ops {
		if op.Kind == node.OpProgram && len(s.faults) > 0 {
			faults[i], s.faults = s.faults[0], s.faults[1:]
		}
	}
	s.mu.Unlock()
	for i, op := range ops {
		if faults[i].err == nil || faults[i].executed {
			answers[i].Result, answers[i].Err = s.Process.Do(ctx, op)
		}
		if faults[i].err != nil {
			answers[i] = node.Answer{Err: faults[i].err}
		}
	}
	return answers
}

// fail sets the faults of the next programs, and forgets the operations so far.
func (s *spy) fail(faults ...fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults, s.batches = faults, nil
}

// sent describes the batches since the last call of fail.
func (s *spy) sent() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var batches []string
	for _, ops := range s.batches {
		var names []string
		for _, op := range ops {
			name := op.Kind.String()
			if op.Kind == node.OpProgram && op.Floor == 0 {
				name = "query"
			}
			names = append(names, name+" "+string(op.Key))
		}
		batches = append(batches, strings.Join(names, ", "))
	}
	return strings.Join(batches, "; ")
}

// Each pipeline takes one batch, in which only the commands that need it are programs.
func TestWhatIsSent(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, c := startSpy(t)
		c.ask("zunion", "2", "{t}y", "{t}z") // asks the ring whether it supports transactions
		for _, test := range [][2]string{
			{"get a; set b 1; incr c; exists d e", "get a, put b, increment c, get d, get e"},
			{"get a; get a; strlen a", "get a"},
			{"lpush l x; set b 1; hget h f; llen l; get a", "put b, get a, program l, query h"},
			{"mget {t}a {t}b", "query {t}a"},
			{"mget {t}a {u}b", "get {t}a, get {u}b"},
			{"zunion 2 {t}y {t}z", "query {t}y"},
			{"set {t}a 1; lmove {t}l {t}m left left; get {t}b; get {u}b", "get {u}b, program {t}a"},
			{`eval "return 1" 1 a; eval "return 1" 1 b; eval_ro "return 1" 1 c; eval "return 1" 0`, "program a, program b, query c"},
			{`eval "return redis.call('incr', 'n')" 0`, "program n"},
			{"multi; incr {t}a; incr {t}b; exec", "program {t}a"},
			{"readonly; hget h f; mget {t}a {t}b; readwrite", "get h, get {t}a, get {t}b"},
		} {
			s.fail()
			in := []byte(strings.ReplaceAll(test[0], "; ", "\r\n") + "\r\n")
			if got := c.send(string(in)); hasError(got) || s.sent() != test[1] {
				t.Errorf("%s: sent %s, want %s; got %q", test[0], s.sent(), test[1], got)
			}
		}
	})
}

// A program whose reply is lost takes effect once, and the client gets its reply.
func TestProgramRetries(t *testing.T) {
	unknown := "-" + string(redis.ErrUnknown)
	for _, test := range []struct {
		name        string
		faults      []fault
		send, reply string
		left        string
	}{
		{"lost reply", []fault{lostReply, notSent, lostReply}, "lpop l", "$1 a", "*1 $1 b"},
		{"pipeline", []fault{lostReply, lostReply}, "lpop l\r\nrpush l c\r\nget k\r\nrpop l", "$1 a :2 $-1 $1 c", "*1 $1 b"},
		{"blocking", []fault{lostReply}, "blpop l 1", "*2 $1 l $1 a", "*1 $1 b"},
		{"long failover", append(slices.Repeat([]fault{notSent}, 10), fault{false, node.ErrConsistency}), "lpop l", "$1 a", "*1 $1 b"},
		{"old owner", []fault{notSent, oldOwner}, "lpop l", "$1 a", "*1 $1 b"},
		{"old owner in a batch", []fault{oldOwner}, "lpop l\r\nget k", "$1 a $-1", "*1 $1 b"},
		{"old owner after a lost reply", []fault{lostReply, oldOwner}, "lpop l", unknown, "*1 $1 b"},
		{"read", []fault{lostReply, oldOwner}, "llen l", ":2", "*2 $1 a $1 b"},
		{"forgotten read", []fault{{true, errors.Join(node.ErrUnknown, node.ErrForgotten)}}, "llen l", ":2", "*2 $1 a $1 b"},
	} {
		t.Run(test.name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				s, c := startSpy(t)
				c.ask("rpush", "l", "a", "b")
				s.fail(test.faults...)
				c.steps([2]string{test.send, test.reply}, [2]string{"lrange l 0 -1", test.left})
			})
		})
	}
}

// A pipeline that repeats a key takes one round trip, because the steps on that key form a program.
func TestRepeatedKeyTakesOneBatch(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, c := startSpy(t)
		c.steps([2]string{"set a 1\r\nset b 2\r\nset a 3 nx\r\nset a 4\r\nget b", "+OK +OK $-1 +OK $1 2"})
		if len(s.batches) != 1 {
			t.Errorf("sent %s, want one batch", s.sent())
		}
		c.want("$1 4", "get", "a")
	})
}

// hung is a server whose programs wait for an owner that does not respond, until the next owner takes over.
type hung struct {
	*node.Process
	failover chan struct{}
}

func (h *hung) Do(ctx context.Context, op node.Op) (node.Result, error) {
	if op.Kind == node.OpProgram && op.Floor != 0 {
		select {
		case <-h.failover:
		case <-ctx.Done():
			return node.Result{}, fmt.Errorf("%w: %w", node.ErrUnknown, ctx.Err())
		}
	}
	return h.Process.Do(ctx, op)
}

func (h *hung) DoEach(ctx context.Context, ops []node.Op, answer func(int, node.Result, error)) {
	for i, op := range ops {
		go func() {
			r, err := h.Do(ctx, op)
			answer(i, r, err)
		}()
	}
}

// Nothing is popped for a client that disconnects during a failover. A client in the same round gets the element.
func TestDisconnectDuringFailover(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		p := doortest.New(t)
		server := &hung{p.Core, make(chan struct{})}
		close(server.failover)
		d, producer := newDoor(t, p, Config{Keys: door.NewLocalKeys(p, server)}), newDoor(t, p, Config{}).talk(t)
		ctx, leave := context.WithCancel(t.Context())
		var r door.Run
		d.direct(t).s.Serve(ctx, []byte("blpop l 0\r\n"), &r)
		first := make(chan []byte)
		go func() { first <- r.Wait(ctx) }()
		synctest.Wait()
		second := d.talk(t).waits("blpop l 20")

		failover := make(chan struct{})
		d.waitQueues.mu.Lock() // orders the change before the next round
		server.failover = failover
		d.waitQueues.mu.Unlock()
		producer.ask("rpush", "l", "job")
		time.Sleep(time.Second)
		leave()
		time.Sleep(time.Second)
		close(failover)
		if lost, got := <-first, <-second; len(lost) > 0 || got != "*2 $1 l $3 job" {
			t.Errorf("the client that has left got %q, and the other %q", lost, got)
		}
	})
}

// The source of a long script is sent only if the owner does not have it.
func TestScriptSourceIsSentOnce(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, c := startSpy(t)
		newDoor(t, s.Process, Config{}) // the owner, with a script cache of its own
		script := "return redis.call('incr', KEYS[1]) --" + strings.Repeat("x", shortScript)
		for i, want := range []string{"program n; program n", "program n"} {
			s.fail()
			if c.want(fmt.Sprint(":", i+1), "eval", script, "1", "n"); s.sent() != want || len(s.batches[0][0].Value) > shortScript {
				t.Errorf("call %d: sent %s, first %d bytes; want %s", i, s.sent(), len(s.batches[0][0].Value), want)
			}
		}
	})
}

// A short script is sent with its source when it is new, and again only if the owner has lost it.
func TestShortScriptSource(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, c := startSpy(t)
		owner := newDoor(t, s.Process, Config{})
		const script = "return redis.call('incr', KEYS[1])"
		for i, want := range []string{"program n", "program n", "program n; program n"} {
			if i == 2 {
				owner.scripts.Flush()
			}
			s.fail()
			c.want(fmt.Sprint(":", i+1), "eval", script, "1", "n")
			withSource := strings.Contains(string(s.batches[0][0].Value), script)
			if s.sent() != want || withSource != (i == 0) {
				t.Errorf("call %d: sent %s, first with the source: %t; want %s", i, s.sent(), withSource, want)
			}
		}
	})
}

func TestLargeProgramIsRefused(t *testing.T) {
	testtier.FullOnly(t)
	inBubble(t, func(t *testing.T) {
		s, c := startSpy(t)
		elements := slices.Repeat([]string{strings.Repeat("x", 1<<20)}, node.MaxProgramBytes>>20)
		if got := c.s.door.direct(t).say(bulks(append([]string{"rpush", "l"}, elements...)...)); got != "-"+string(errLargeProgram) || s.sent() != "" {
			t.Errorf("got %s, sent %q", got, s.sent())
		}
	})
}

// Programs count for WAIT and for the statistics of INFO.
func TestProgramStatistics(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := startDoors(t, 3)[0].talk(t)
		c.ask("hset", "{t}h", "f", "v")
		if got := c.ask("wait", "1", "0"); got != ":1" && got != ":2" {
			t.Errorf("wait: got %s", got)
		}
		c.say("hget {t}h f\r\nhget none f\r\nexists {t}h {t}none {t}nothing\r\n")
		if got := c.ask("info", "stats"); !strings.Contains(got, "keyspace_hits:2 ") || !strings.Contains(got, "keyspace_misses:3 ") {
			t.Errorf("got %s", got)
		}
	})
}

// A client's permissions apply to every key that its programs use.
func TestProgramRights(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		p, secrets := doortest.New(t), access.NewKeys([]access.Secret{{1}})
		keys := localKeys(p)
		keys.Guard = access.NewGuard(access.NewCertificates(secrets, access.CertificateOptions{Now: time.Now}))
		d := newDoor(t, p, Config{Keys: keys})
		login := func(g access.Grant) talk {
			g.Role, g.Name = access.Client, "web"
			token, err := secrets.NewToken(g, time.Now(), time.Hour)
			if err != nil {
				t.Fatal(err)
			}
			c := d.talk(t)
			c.ask("auth", token.Text())
			return c
		}
		all, c := login(access.Grant{All: access.WriteAll}), login(access.Grant{Write: []string{"{t}w"}, Read: []string{"{t}r"}})
		for _, key := range []string{"{t}w", "{t}r", "{t}x"} {
			all.ask("rpush", key, "a")
		}
		noRead, noWrite := `-NOPERM client "web" may read {t}w, {t}r only`, `-NOPERM client "web" may write {t}w only`
		c.steps([][2]string{
			{"llen {t}r\r\nlpop {t}r\r\nllen {t}x", ":1 " + noWrite + " " + noRead},
			{"sintercard 2 {t}w {t}x", noRead},
			{"lmove {t}w {t}r left left", noWrite},
			{"blpop {t}r 1", noWrite},
			{"blmove {t}w {t}r left left 1", noWrite},
			{`eval "redis.call('lpop', KEYS[1]) return redis.pcall('llen', '{t}x')" 1 {t}w`, noRead},
			{`eval "redis.call('lpop', KEYS[1]) return redis.pcall('lpop', '{t}r')" 1 {t}w`, noWrite},
			{`eval "return redis.call('llen', '{t}x')" 0`, noRead},
			{"rpush {t}w b", ":2"},
		}...)
		all.steps([2]string{"llen {t}r\r\nllen {t}x", ":1 :1"})
	})
}
