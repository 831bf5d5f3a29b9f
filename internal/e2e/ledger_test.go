package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/chunk"
)

// replayPeriod is how long the ledger expects a peer's records to arrive, after it has returned and has stopped working
// offline.
const replayPeriod = 30 * time.Second

// ledger records what the clients of a peer-to-peer ring have read and written, and checks the promise of
// docs/peer-to-peer.md against that. All clients share the keys, but take turns on each, and read a key before they
// write it. The order of a key's writes is therefore known, and so is the value that each of them meant to replace.
type ledger struct {
	t              *testing.T
	plain, chunked []*ledgerKey
	// atHome reports whether a peer's clients still use that peer, instead of having failed over to another. While they
	// do, they must read their own writes. If atHome is nil, the ledger does not check that.
	atHome func(peer string) bool

	// wrongClock is true while a peer's clock is wrong. Writes that cannot see each other then need not have their versions in
	// the order of real time.
	wrongClock atomic.Bool

	lastReturn atomic.Int64 // of any peer, in Unix nanoseconds
	complaints atomic.Int32
}

type ledgerKey struct {
	name string

	turn   sync.Mutex // held from a client's read until its write has ended
	writes []*ledgerWrite
}

type ledgerWrite struct {
	peer    string
	value   string // empty for a delete; for a chunked value, its size
	began   time.Time
	saw     *ledgerWrite // what its client had read; nil if the key was new
	acked   bool         // or else its outcome is unknown
	offline bool
	version node.Version // zero until it is acknowledged or read
	// A replay may have changed the key between the client's read and this plain write, which then overwrote a value
	// that the client never saw.
	racing bool
	// The write was offline and took no round trip, so such a race is far less likely.
	immediate bool

	wrongClock bool // see ledger
	// future is the version of an offline write that its peer has yet to move to the present. Until a client has read the
	// final one, version is only a lower bound.
	future node.Version
}

// date records a version with which a write was acknowledged or read.
func (w *ledgerWrite) date(v node.Version) {
	w.version, w.future = v, node.Version{}
	if w.wrongClock && forced.IsOffline(v) && v.Millis() > time.Now().Add(time.Minute).UnixMilli() {
		w.version.Time, w.future = uint64(w.began.Add(-time.Second).UnixMilli())<<16, v
	}
}

func (w *ledgerWrite) undated() bool { return !w.future.IsZero() }

func (w *ledgerWrite) String() string {
	if w == nil {
		return "nothing"
	}
	return fmt.Sprintf("%q by %s at %s", w.value, w.peer, w.began.Format("15:04:05.000"))
}

// follows reports whether w has replaced the other write knowingly, directly or through further writes.
func (w *ledgerWrite) follows(other *ledgerWrite) bool {
	for w != nil && w.saw != other {
		w = w.saw
	}
	return w != nil
}

// doFunc executes an operation through one peer.
type doFunc func(node.Op) (node.Result, error)

func newLedger(t *testing.T, plain, chunked int) *ledger {
	l := &ledger{t: t}
	for i := range plain {
		l.plain = append(l.plain, &ledgerKey{name: fmt.Sprint("key", i)})
	}
	for i := range chunked {
		l.chunked = append(l.chunked, &ledgerKey{name: fmt.Sprint("photo", i)})
	}
	return l
}

// expectReplay must be called before a peer returns.
func (l *ledger) expectReplay() { l.lastReturn.Store(time.Now().UnixNano()) }

// complain fails the test, and shows the last writes of the first few keys.
func (l *ledger) complain(k *ledgerKey, format string, args ...any) {
	var history strings.Builder
	n := l.complaints.Add(1)
	if n <= 8 {
		for _, w := range k.writes[max(0, len(k.writes)-25):] {
			fmt.Fprintf(&history, "\n  %v, acknowledged: %t, offline: %t, version %v, after reading %v", w, w.acked, w.offline, w.version, w.saw)
		}
	}
	if n <= 40 {
		l.t.Errorf("%s: %s: %s%s", time.Now().Format("15:04:05.000"), k.name, fmt.Sprintf(format, args...), &history)
	}
}

// takeKey returns a key whose turn the caller must end, or nil if it is in use. A few keys are written all the time,
// and most so rarely that the loss of an old write shows.
func takeKey(keys []*ledgerKey, r *rand.Rand) *ledgerKey {
	x := r.Float64()
	if k := keys[int(x*x*float64(len(keys)))]; k.turn.TryLock() {
		return k
	}
	return nil
}

// update reads a random plain key, and then puts or deletes it. It passes the result of each operation to count.
func (l *ledger) update(peer string, do doFunc, r *rand.Rand, count func(error)) {
	k := takeKey(l.plain, r)
	if k == nil {
		return
	}
	defer k.turn.Unlock()
	saw, err := l.read(k, peer, do)
	if count(err); err != nil {
		return
	}
	op := node.Op{Kind: node.OpPut, Key: []byte(k.name), Value: fmt.Appendf(nil, "%s.%d", k.name, len(k.writes))}
	if r.IntN(8) == 0 {
		op.Kind, op.Value = node.OpDelete, nil
	}
	count(l.write(k, peer, saw, string(op.Value), func() (node.Result, error) { return do(op) }))
}

// write records a write. An error that does not match node.ErrUnknown promises that the write has had no effect.
func (l *ledger) write(k *ledgerKey, peer string, saw *ledgerWrite, value string, send func() (node.Result, error)) error {
	w := &ledgerWrite{peer: peer, value: value, began: time.Now(), saw: saw}
	w.wrongClock = l.wrongClock.Load()
	r, err := send()
	w.wrongClock = w.wrongClock || l.wrongClock.Load() // The client may have slept meanwhile.
	if err != nil && !errors.Is(err, node.ErrUnknown) {
		return err
	}
	if l.atHome != nil && !l.atHome(peer) {
		w.peer += " through another peer"
	}
	w.immediate = r.Offline && time.Since(w.began) < 40*time.Millisecond
	w.racing = w.began.Sub(time.Unix(0, l.lastReturn.Load())) < replayPeriod
	if w.racing && r.Offline { // A peer has yet to regain its quorum, so its replay is still to come.
		l.expectReplay()
	}
	previous := k.lastAcked("")
	k.writes = append(k.writes, w)
	if err != nil {
		return err
	}
	w.acked, w.offline = true, r.Offline
	w.date(r.Version)
	if previous != nil && !r.Version.Newer(previous.version) && (!w.wrongClock || saw.includes(previous)) {
		l.complain(k, "%v has a lower version than the earlier %v", w, previous)
	}
	time.Sleep(time.Millisecond) // Peers that cannot reach each other order their writes by the millisecond.
	return nil
}

// lastAcked returns the acknowledged write with the newest version through a peer, or through any if peer is empty. That is
// the last one unless a clock was wrong.
func (k *ledgerKey) lastAcked(peer string) (last *ledgerWrite) {
	for _, w := range k.writes {
		if w.acked && (peer == "" || w.peer == peer) && (last == nil || w.version.Newer(last.version)) {
			last = w
		}
	}
	return last
}

// includes reports whether a read that has returned w shows the acknowledged write, or a later one.
func (w *ledgerWrite) includes(acked *ledgerWrite) bool {
	return acked == nil || w == acked || w != nil && w.version.Newer(acked.version)
}

// read returns the write that a peer serves.
func (l *ledger) read(k *ledgerKey, peer string, do doFunc) (*ledgerWrite, error) {
	r, err := do(node.Op{Kind: node.OpGet, Key: []byte(k.name)})
	if err != nil {
		return nil, err
	}
	var w *ledgerWrite
	if r.Found || !r.Version.IsZero() {
		if w = k.find(ledgerValue(r.Value, r.Manifest), r.Version); w == nil {
			l.complain(k, "%s serves %q with version %v, which nobody has written", peer, r.Value, r.Version)
		} else if !w.acked || w.undated() {
			w.date(r.Version)
		}
	}
	if own := k.lastAcked(peer); l.atHome != nil && !w.includes(own) && l.atHome(peer) {
		l.complain(k, "%s serves %v (offline: %t) after its own %v", peer, w, r.Offline, own)
	}
	return w, nil
}

// find returns the write that has produced a record, or nil. Only their versions tell deletes apart.
func (k *ledgerKey) find(value string, version node.Version) (unknown *ledgerWrite) {
	for _, w := range k.writes {
		switch {
		case w.value != value:
		case forced.SameWrite(w.version, version), w.undated() && w.future == version:
			return w
		case w.undated() && w.future.Origin == version.Origin && version.Newer(w.version) && w.future.Newer(version):
			unknown = w
		case !w.acked && (w.wrongClock || w.began.UnixMilli() <= int64(version.Time>>16)):
			unknown = w
		}
	}
	return unknown
}

// ledgerValue returns the ledgerWrite.value of a stored value.
func ledgerValue(value []byte, manifest bool) string {
	if m, err := chunk.ParseManifest(value); manifest && err == nil {
		return fmt.Sprint(m.Size)
	}
	return string(value)
}

// exportedLine is a line of "chord export".
type exportedLine struct {
	Key, Value  string
	KeyBase64   []byte `json:"key_base64"`
	ValueBase64 []byte `json:"value_base64"`
	Manifest    bool
}

// conflictsIn returns the values of each user's key in the output of "chord export --set-aside".
func (l *ledger) conflictsIn(export string) map[string][]string {
	conflicts := make(map[string][]string)
	for text := range strings.Lines(export) {
		var line exportedLine
		if err := json.Unmarshal([]byte(text), &line); err != nil {
			l.t.Fatal(err)
		}
		key, value := slices.Concat([]byte(line.Key), line.KeyBase64), slices.Concat([]byte(line.Value), line.ValueBase64)
		if keyspace.KindOf(key) == keyspace.User {
			conflicts[string(key)] = append(conflicts[string(key)], ledgerValue(value, line.Manifest))
		}
	}
	return conflicts
}

// audit checks all keys once all peers are back, have finished their replays, and have no clients. export has the
// records that they have set aside. If exact is false, those may include values that were simply overwritten.
func (l *ledger) audit(peers map[string]doFunc, export string, exact bool) {
	conflicts, keys := l.conflictsIn(export), slices.Concat(l.plain, l.chunked)
	var acked, offline, reported, raced, racedOffline atomic.Int64
	var auditors sync.WaitGroup
	for part := range slices.Chunk(keys, len(keys)/250+1) {
		auditors.Go(func() {
			for _, k := range part {
				served := l.auditServed(k, peers)
				slow, immediate := l.auditLosers(k, served, conflicts[k.name])
				raced.Add(slow + immediate)
				racedOffline.Add(immediate)
				l.auditConflicts(k, served, conflicts[k.name], exact)
				reported.Add(int64(len(conflicts[k.name])))
				for _, w := range k.writes {
					if w.acked {
						acked.Add(1)
					}
					if w.offline {
						offline.Add(1)
					}
				}
			}
		})
	}
	auditors.Wait()
	// The ledger cannot tell such a race from a lost conflict, but a race needs a replay within one round trip.
	if raced.Load() > 10+reported.Load()/25 {
		l.t.Errorf("%d values are neither served nor exported, which is too many for races with their replay", raced.Load())
	}
	// A refill can also reach a peer's copy between an offline read and the write, which are about a millisecond apart.
	if racedOffline.Load() > 2 {
		l.t.Errorf("%d values were overwritten offline by clients that had not read them", racedOffline.Load())
	}
	l.t.Logf("so far, %d writes were acknowledged, %d of them offline; %d values are conflicts, and %d were overwritten just after their replay",
		acked.Load(), offline.Load(), reported.Load(), raced.Load())
}

// auditServed checks that every peer serves the key's newest acknowledged write, or a later one.
func (l *ledger) auditServed(k *ledgerKey, peers map[string]doFunc) (served *ledgerWrite) {
	for peer, do := range peers {
		w, err := l.read(k, peer, do)
		if newest := k.lastAcked(""); err != nil || !w.includes(newest) {
			l.complain(k, "%s serves %v (error: %v), want %v", peer, w, err, newest)
		}
		if err == nil {
			served = w
		}
	}
	return served
}

// auditLosers checks that each acknowledged value is served, is a conflict, or was overwritten by a client that had read
// it. It returns the number of values that only ledgerWrite.racing excuses, by the kind of the racing write.
func (l *ledger) auditLosers(k *ledgerKey, served *ledgerWrite, conflicts []string) (slow, immediate int64) {
	for i, w := range k.writes {
		overwrote := func(later *ledgerWrite) bool { return later.saw == w }
		mayHave := func(later *ledgerWrite) bool { return later.racing && (w.undated() || !later.saw.includes(w)) }
		switch {
		case !w.acked, w.value == "", w == served, slices.Contains(conflicts, w.value):
		case slices.ContainsFunc(k.writes[i+1:], overwrote):
		case slices.ContainsFunc(k.writes[i+1:], func(later *ledgerWrite) bool { return mayHave(later) && !later.immediate }):
			slow++
		case slices.ContainsFunc(k.writes[i+1:], mayHave):
			l.t.Logf("%s: %v was overwritten offline by a client that had not read it", k.name, w)
			immediate++
		default:
			l.complain(k, "%v is neither served, overwritten nor exported as a conflict", w)
		}
	}
	return slow, immediate
}

// auditConflicts checks that each conflict has lost against a write whose client did not know of it.
func (l *ledger) auditConflicts(k *ledgerKey, served *ledgerWrite, conflicts []string, exact bool) {
	for _, value := range conflicts {
		i := slices.IndexFunc(k.writes, func(w *ledgerWrite) bool { return w.value == value })
		if i < 0 || value == "" {
			l.complain(k, "nobody has written the conflict %q", value)
			continue
		}
		w := k.writes[i]
		rival := func(other *ledgerWrite) bool {
			mayBeNewer := other.began.After(w.began) || other.version.Newer(w.version) || (!other.acked || other.undated()) && other != w
			return mayBeNewer && !other.follows(w)
		}
		if w == served || exact && !slices.ContainsFunc(k.writes, rival) {
			l.complain(k, "%v is reported as a conflict, but is not one", w)
		}
	}
}
