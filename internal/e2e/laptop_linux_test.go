package e2e

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/node"
)

// laptop is a friend's machine with a peer and its clients. The reachable machine is one too.
type laptop struct {
	*friend
	name   string
	net    *internet
	ledger *ledger
	args   []string // of chordd, at every start
	site   int

	absence absence
	client  *localClient
	awake   atomic.Pointer[localClient] // nil while the machine is off
	share   atomic.Pointer[share]       // counts the plain operations that begin now; may be nil

	stopping atomic.Pointer[os.Process] // the peer, from its Ctrl-C until its next start

	transfers, failedTransfers atomic.Int64 // of chunked values
}

// absence is a way in which a peer goes away.
type absence string

const (
	asleep      absence = "falls asleep"
	interrupted absence = "is stopped with Ctrl-C"
	powerless   absence = "loses power"
)

// share counts the operations of one peer's clients in one period.
type share struct {
	sync.Mutex
	active atomic.Int32 // updates in flight
	total  int
	failed []error
}

func (s *share) count(err error) {
	s.Lock()
	defer s.Unlock()
	if s.total++; err != nil {
		s.failed = append(s.failed, fmt.Errorf("%s: %w", time.Now().Format("15:04:05.000"), err))
	}
}

func (l *laptop) boot() {
	l.stopping.Store(nil)
	program := "chordd"
	if l.faults != "" {
		program, _ = faulty() // The test has checked the error.
	}
	l.start(program, l.args...)
	l.client = startLocalClient(l.friend)
	l.awake.Store(l.client)
}

// leave interrupts the clients in the middle of their operations.
func (l *laptop) leave(how absence) {
	l.absence = how
	switch how {
	case asleep:
		l.awake.Store(nil)
		l.net.must(errors.Join(l.client.signal(syscall.SIGSTOP), l.server.Process.Signal(syscall.SIGSTOP)))
		l.net.filter(l.namespace, silenceRules)
	case interrupted:
		l.stopping.Store(l.server.Process)
		l.stop()
		l.awake.Store(nil)
		l.net.must(l.client.signal(syscall.SIGKILL))
		l.net.filter(l.namespace, silenceRules)
	case powerless:
		l.awake.Store(nil)
		l.net.filter(l.namespace, silenceRules)
		l.net.must(errors.Join(l.client.signal(syscall.SIGKILL), l.server.Process.Kill()))
		_ = l.server.Wait() // it reports the signal
	}
}

// listeningSocket matches a socket that listens on port 7400, in /proc/PID/net/tcp.
var listeningSocket = regexp.MustCompile(`:1CE8 0+:0000 0A `)

// listens reports whether the peer's port is open. A peer that stops closes it seconds before it exits, and its clients
// continue with another peer meanwhile.
func (l *laptop) listens() bool {
	peer := l.stopping.Load()
	return peer == nil || slices.ContainsFunc([]string{"tcp", "tcp6"}, func(table string) bool {
		sockets, _ := os.ReadFile(fmt.Sprintf("/proc/%d/net/%s", peer.Pid, table)) // it is missing after the exit
		return listeningSocket.Match(sockets)
	})
}

// setClock sets how far the peer's clock is ahead. The first call takes effect at the next start.
func (l *laptop) setClock(ahead time.Duration) {
	l.faults = filepath.Join(l.home, "faults")
	l.net.must(os.WriteFile(l.faults, fmt.Append(nil, "clock ", ahead), 0o600))
}

func (l *laptop) connect() {
	l.ledger.expectReplay()
	l.net.filter(l.namespace, "")
}

func (l *laptop) comeBack() {
	l.connect()
	if l.absence != asleep {
		l.boot()
		return
	}
	l.net.must(errors.Join(l.server.Process.Signal(syscall.SIGCONT), l.client.signal(syscall.SIGCONT)))
	l.awake.Store(l.client)
}

// repeat calls step while the machine is awake, until the test ends.
func (l *laptop) repeat(busy *sync.RWMutex, r *rand.Rand, meanPause time.Duration, step func(*localClient, *rand.Rand)) {
	for {
		select {
		case <-l.t.Context().Done():
			return
		case <-time.After(time.Duration(r.Int64N(int64(2 * meanPause)))):
		}
		busy.RLock()
		if c := l.awake.Load(); c != nil {
			step(c, r)
		}
		busy.RUnlock()
	}
}

func (l *laptop) update(c *localClient, r *rand.Rand) {
	s := cmp.Or(l.share.Load(), new(share))
	s.active.Add(1)
	defer s.active.Add(-1)
	l.ledger.update(l.name, c.do, r, s.count)
}

// photo returns the chunked value of a size. Sizes are unique, so that a manifest identifies its value.
func photo(size int) []byte {
	var seed [32]byte
	copy(seed[:], strconv.Itoa(size))
	data := make([]byte, size)
	_, _ = rand.NewChaCha8(seed).Read(data) // it never fails
	return data
}

var photos atomic.Int64

// updatePhoto downloads a chunked value with chord, and replaces it with one of two or three blocks.
func (l *laptop) updatePhoto(c *localClient, r *rand.Rand) {
	k := takeKey(l.ledger.chunked, r)
	if k == nil {
		return
	}
	defer k.turn.Unlock()
	l.transfers.Add(1)
	saw, err := l.ledger.read(k, l.name, c.do)
	if err == nil && saw != nil {
		_, err = l.download(c, k)
	}
	if err == nil {
		err = l.upload(c, k, saw, 300_000+r.IntN(2)*300_000+int(photos.Add(1)))
	}
	if err != nil && l.t.Context().Err() == nil {
		l.failedTransfers.Add(1)
		l.t.Logf("%s: %s: %s: %.300v", time.Now().Format("15:04:05.000"), l.name, k.name, err)
	}
}

// download returns the size of a chunked value, and checks its content.
func (l *laptop) download(c *localClient, k *ledgerKey) (int, error) {
	out := c.chord("get", k.name)
	if out.code != cli.ExitOK {
		return 0, fmt.Errorf("chord get: exit code %d: %s", out.code, out.stderr)
	}
	if len(out.stdout) == 0 || out.stdout != string(photo(len(out.stdout))) {
		l.ledger.complain(k, "%s serves %d bytes that nobody has written", l.name, len(out.stdout))
	}
	return len(out.stdout), nil
}

// upload replaces a chunked value. That takes seconds, in which a replay may change the key. With a quorum, the ledger
// therefore learns which write the upload has really replaced.
func (l *laptop) upload(c *localClient, k *ledgerKey, saw *ledgerWrite, size int) error {
	var replaced node.Version
	err := l.ledger.write(k, l.name, saw, strconv.Itoa(size), func() (r node.Result, err error) {
		r, replaced, err = c.upload(k.name, photo(size))
		return r, err
	})
	i := slices.IndexFunc(k.writes, func(w *ledgerWrite) bool { return forced.SameWrite(w.version, replaced) })
	if err == nil && !replaced.IsZero() && i >= 0 {
		w := k.writes[len(k.writes)-1]
		w.saw, w.racing = k.writes[i], false
	}
	return err
}
