package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/observe/doctor"
)

// onEach calls f for all machines at once.
func (h *homes) onEach(f func(i int, l *laptop)) {
	var calls sync.WaitGroup
	for i, l := range h.all {
		calls.Go(func() { f(i, l) })
	}
	calls.Wait()
}

// waitForDoctor waits until doctor reports the sole relay on every machine, and otherwise only what is allowed.
func (h *homes) waitForDoctor(allowed ...string) doctor.Report {
	h.t.Helper()
	reports, errs := make([]doctor.Report, len(h.all)), make([]error, len(h.all))
	eventually(h.t, 15*time.Second, "recovered", func() error {
		h.onEach(func(i int, l *laptop) {
			reports[i], errs[i] = diagnosis(l.client.chord("doctor", "-o", "json"), slices.Concat(allowed, []string{"sole-relay"})...)
			if errs[i] == nil && !slices.ContainsFunc(reports[i].Findings, func(f doctor.Finding) bool { return f.ID == "sole-relay" }) {
				errs[i] = errors.New("doctor does not warn of the sole relay")
			}
			if errs[i] != nil {
				h.logf("%s: %v", l.name, errs[i])
			}
		})
		return errors.Join(errs...)
	})
	return reports[0]
}

// audit pauses the clients, and checks every key on every peer. The last audit also gets chunked conflicts back.
func (h *homes) audit(last bool, allowed ...string) {
	h.busy.Lock()
	defer h.busy.Unlock()
	var export strings.Builder
	exported := make(map[string]bool) // Every peer exports the conflicts of one that has quit.
	for _, f := range h.waitForDoctor(append(allowed, "set-aside")...).Findings {
		h.t.Logf("doctor: %s: %s", f.ID, f.What)
		if f.ID != "set-aside" {
			continue
		}
		out := h.relay.client.chord("export", "--set-aside", "--server", f.Addr)
		if out.code != cli.ExitOK || len(h.ledger.conflictsIn(out.stdout)) == 0 {
			h.t.Errorf("%s exports no conflict: exit code %d: %s", f.Addr, out.code, out.stderr)
		}
		for line := range strings.Lines(out.stdout) {
			if !exported[line] {
				exported[line] = true
				export.WriteString(line)
			}
		}
	}
	peers := make(map[string]doFunc)
	for _, l := range h.all {
		peers[l.name] = l.client.do
	}
	h.ledger.audit(peers, export.String()+h.orphanedPhotos(export.String()), true)
	h.onEach(func(i int, l *laptop) {
		for ; i < len(h.ledger.chunked); i += len(h.all) {
			k := h.ledger.chunked[i]
			if served, err := h.ledger.read(k, l.name, l.client.do); err != nil {
				h.ledger.complain(k, "%s: %v", l.name, err)
			} else if served != nil {
				l.wantPhoto(k, served.value)
			}
		}
	})
	if last {
		h.restorePhotos(export.String())
	}
	h.logf("the audit has ended")
}

// orphanedPhotos returns a line for each chunked conflict that the ring has and the exports lack, as they lack those of a peer
// that has quit. The line's value is the size.
func (h *homes) orphanedPhotos(export string) string {
	if h.quitter == nil {
		return ""
	}
	out := h.relay.client.chord("conflicts", "-o", "json")
	if out.code != cli.ExitOK {
		h.t.Fatalf("chord conflicts: exit code %d: %s", out.code, out.stderr)
	}
	exported := h.ledger.conflictsIn(export)
	var lines strings.Builder
	for listing := json.NewDecoder(strings.NewReader(out.stdout)); listing.More(); {
		var c struct {
			ID, Key string
			Size    int
		}
		h.net.must(listing.Decode(&c))
		if !strings.HasPrefix(c.Key, "photo") || slices.Contains(exported[c.Key], strconv.Itoa(c.Size)) {
			continue
		}
		if got := h.relay.client.chord("conflicts", "get", c.ID); got.stdout != string(photo(c.Size)) {
			h.t.Errorf("the conflict %s of %s is not whole: exit code %d: %s", c.ID, c.Key, got.code, got.stderr)
		}
		fmt.Fprintf(&lines, `{"key":%q,"value":"%d"}`+"\n", c.Key, c.Size)
	}
	return lines.String()
}

// sample returns the writes that a peer serves for every twentieth key. It skips the keys that are in use, which
// may be by a client that is asleep.
func (h *homes) sample(l *laptop) map[*ledgerKey]*ledgerWrite {
	var mu sync.Mutex
	var reads sync.WaitGroup
	served := make(map[*ledgerKey]*ledgerWrite)
	for keys := range slices.Chunk(h.ledger.plain, 20) {
		if k := keys[len(keys)-1]; k.turn.TryLock() {
			reads.Go(func() {
				defer k.turn.Unlock()
				if w, _ := h.ledger.read(k, l.name, l.client.do); w != nil { // a failed read returns nil
					mu.Lock()
					defer mu.Unlock()
					served[k] = w
				}
			})
		}
	}
	reads.Wait()
	return served
}

// wantExchanged waits until a laptop has served each acknowledged write of another peer's sample, or a later one.
func (h *homes) wantExchanged(l *laptop, missing map[*ledgerKey]*ledgerWrite, end time.Time) {
	maps.DeleteFunc(missing, func(_ *ledgerKey, w *ledgerWrite) bool { return !w.acked })
	total := len(missing)
	for late := false; len(missing) > 0 && !late; time.Sleep(time.Second) {
		late = time.Now().After(end)
		for k, w := range h.sample(l) {
			k.turn.Lock() // A read may change a version. No client that is asleep has this key.
			if w.includes(missing[k]) {
				delete(missing, k)
			}
			k.turn.Unlock()
		}
	}
	for k, w := range missing { // The last sample may have skipped a key.
		k.turn.Lock()
		if got, err := h.ledger.read(k, l.name, l.client.do); err != nil || !got.includes(w) {
			h.ledger.complain(k, "%s serves %v (error: %v), although the relay had %v when it woke", l.name, got, err, w)
		}
		k.turn.Unlock()
	}
	h.logf("%s has been compared with the relay for %d keys", l.name, total)
}

func (l *laptop) wantPhoto(k *ledgerKey, size string) {
	if got, err := l.download(l.client, k); err != nil || strconv.Itoa(got) != size {
		l.ledger.complain(k, "%s serves %d bytes (error: %v), want %s", l.name, got, err, size)
	}
}

// restorePhotos gets each chunked conflict back as docs/peer-reference.md describes, and checks that it is whole. The
// ledger knows nothing of these writes, so restorePhotos ends the test's use of those keys.
func (h *homes) restorePhotos(export string) {
	var blocks strings.Builder
	manifests := make(map[string][]string) // the lines of each key
	for text := range strings.Lines(export) {
		var line exportedLine
		h.net.must(json.Unmarshal([]byte(text), &line))
		if keyspace.KindOf(line.KeyBase64) == keyspace.Block {
			blocks.WriteString(text)
		} else if line.Manifest && !slices.Contains(manifests[line.Key], text) {
			manifests[line.Key] = append(manifests[line.Key], text)
		}
	}
	if blocks.Len() > 0 {
		h.net.must(h.relay.importLines(blocks.String()))
	}
	h.onEach(func(i int, l *laptop) {
		for ; i < len(h.ledger.chunked); i += len(h.all) {
			k := h.ledger.chunked[i]
			k.turn.Lock() // for good
			for _, text := range manifests[k.name] {
				if err := l.importLines(text); err != nil {
					h.t.Error(err)
				}
				l.wantPhoto(k, h.ledger.conflictsIn(text)[k.name][0])
			}
		}
	})
	h.t.Logf("%d keys had chunked conflicts; the exports have %d blocks", len(manifests), strings.Count(blocks.String(), "\n"))
}

func (l *laptop) importLines(lines string) error {
	if err := os.WriteFile(filepath.Join(l.home, "lines.jsonl"), []byte(lines), 0o600); err != nil {
		return err
	}
	if out := l.client.chord("import", "lines.jsonl"); out.code != cli.ExitOK {
		return fmt.Errorf("chord import: exit code %d: %s", out.code, out.stderr)
	}
	return nil
}
