package host

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract/restoring"
	"github.com/chordkv/chord/internal/dataformat"
	"github.com/chordkv/chord/internal/host/archive"
	"github.com/chordkv/chord/internal/setaside"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/access"
)

// The names of files in a data directory, which belong to its released format.
const (
	addressesName  = "addresses.json"
	duplicateName  = "duplicate"
	formerAddrName = "last-address"
	incompleteName = "incomplete"
	leftName       = "left"
	lockName       = "lock"
	lossesName     = "losses.json"
	restoreName    = "restore-state"
	restoredName   = "restored"
	startEmptyName = "start-empty"
	upgradeName    = "upgrade.json"
)

// dirState is a directory with loneKeys keys, and what else a server must find in it.
type dirState struct {
	name    string
	files   dirFiles
	targets []string // the files to damage

	setAside int
	restore  restoring.State
	losses   []*chordv1.ForcedElection
	founders []node.Candidate
}

// with returns a state with more files, in which only the new and the changed files are damaged.
func (s dirState) with(name string, files dirFiles) dirState {
	all := make(dirFiles)
	maps.Copy(all, s.files)
	maps.Copy(all, files)
	s.targets = slices.DeleteFunc(slices.Sorted(maps.Keys(files)), func(name string) bool {
		was, had := s.files[name]
		return had && bytes.Equal(was, files[name])
	})
	s.name, s.files = name, all
	return s
}

// loneStates returns the directories of a killed and of a stopped server, a backup, and states with rarer files.
func loneStates(t *testing.T) (states []dirState) {
	memnet.Run(t, "setup", func(t *testing.T) {
		dir, backup := t.TempDir(), filepath.Join(t.TempDir(), "backup")
		_, stop := writeHalf(t, dir, 0) // ends up in tables
		stop()
		p, stop := writeHalf(t, dir, 1)
		p.losses.Ledger.Add(&chordv1.ForcedElection{AtMs: 1, Share: 0.25, Missed: []string{"127.0.0.1:1"}})
		want := dirState{
			setAside: loneKeys, restore: restoring.State{}.Next(restoring.Open, 0xabc), losses: p.losses.Open(),
			founders: []node.Candidate{{Process: p.local.Identity, Addr: p.local.Addr}},
		}
		mustSucceed(t, p.losses.Ledger.Flush(), p.fence.Adopt(want.restore), p.backup(t.Context(), backup))
		mustSucceed(t, p.data.Keep("founders.json", foundersFile(t, want.founders)))
		time.Sleep(time.Millisecond) // no file changes while the other goroutines wait
		killed := want.with("killed", readDirFiles(t, dir))
		stop()
		stopped := want.with("stopped", readDirFiles(t, dir))
		for _, name := range []string{lossesName, restoreName, upgradeName, formerAddrName, access.FileName, dataformat.SizesFile} {
			if stopped.files[name] == nil {
				t.Fatalf("the directory has no %s", name)
			}
		}

		loading := want.restore.Next(restoring.Loading, 0xdef)
		mustSucceed(t, p.fence.Adopt(loading), p.data.MarkLeft())
		fenced := stopped.with("fenced", readDirFiles(t, dir))
		fenced.restore = loading
		peer := stopped.with("peer", peerFiles(t))
		peer.setAside += 2
		states = []dirState{
			killed, stopped, dirState{}.with("backup", readDirFiles(t, backup)), fenced, peer,
			stopped.with("copy", dirFiles{duplicateName: []byte("it responded from 127.0.0.1:1\n")}),
			stopped.with("restored", dirFiles{restoredName: []byte("127.0.0.1:1"), "records/" + incompleteName: nil}),
		}
	})
	return states
}

// writeHalf starts a server, writes every second key, and sets all keys aside.
func writeHalf(t *testing.T, dir string, first int) (p *process, stop func()) {
	p, stop, err := runLone(t, dir)
	mustSucceed(t, err)
	for i := first; i < loneKeys; i += 2 {
		key := fmt.Append(nil, "key-", i)
		_, err := p.core.Do(t.Context(), node.Op{Kind: node.OpPut, Key: key, Value: key})
		mustSucceed(t, err)
	}
	_, err = p.data.Aside.Add(t.Context(), p.data.Records, ring.FullArc())
	mustSucceed(t, err)
	return p, stop
}

// foundersFile returns the file that the bootstrap of a new ring leaves behind.
func foundersFile(t *testing.T, founders []node.Candidate) []byte {
	path := t.TempDir()
	dir, err := store.OpenDir(path, store.DirOptions{Random: rand.Reader, Now: time.Now})
	mustSucceed(t, err)
	mustSucceed(t, dir.SetFounders(founders), dir.Close())
	return readDirFiles(t, path)["founders.json"]
}

// peerFiles returns the additional files of a peer, which has one pending and one conflicting record.
func peerFiles(t *testing.T) dirFiles {
	dir := t.TempDir()
	media := archive.OnDisk(dir)
	for i, medium := range []setaside.Medium{media.Pending, media.Conflicts} {
		records, err := medium.Open()
		mustSucceed(t, err)
		key := append(fmt.Append(nil, "peer-", i), make([]byte, 20)...) // these stores append a suffix to each key
		_, err = records.Apply([]node.Record{{Place: ring.ID{1}, Key: key, Value: key, Version: node.Version{Time: 1, Origin: 1}}})
		mustSucceed(t, err, records.Close())
	}
	files := readDirFiles(t, dir)
	files[dataformat.AdoptedFile], files[addressesName] = nil, []byte(`{"peer.test":[{"IP":"127.0.0.1","Zone":""}]}`)
	return files
}
