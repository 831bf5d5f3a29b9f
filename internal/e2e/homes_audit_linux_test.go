package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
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
func (h *homes) audit(last bool) {
	h.busy.Lock()
	defer h.busy.Unlock()
	var export strings.Builder
	for _, f := range h.waitForDoctor("set-aside").Findings {
		h.t.Logf("doctor: %s: %s", f.ID, f.What)
		if f.ID != "set-aside" {
			continue
		}
		out := h.relay.client.chord("export", "--set-aside", "--server", f.Addr)
		if out.code != cli.ExitOK || len(h.ledger.conflictsIn(out.stdout)) == 0 {
			h.t.Errorf("%s exports no conflict: exit code %d: %s", f.Addr, out.code, out.stderr)
		}
		export.WriteString(out.stdout)
	}
	peers := make(map[string]doFunc)
	for _, l := range h.all {
		peers[l.name] = l.client.do
	}
	h.ledger.audit(peers, export.String(), true)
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
