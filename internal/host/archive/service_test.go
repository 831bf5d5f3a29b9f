package archive

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/setaside"
	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
)

// uncached is a ring for a Replayer that never gets as far as an RPC.
type uncached struct{ forced.Ring }

func (uncached) Cached(*node.Record) bool { return false }

func bySlot() ring.Placement { return ring.BySlot }

func newReplayer(t *testing.T, a *setaside.Archive, report func(setaside.Report)) *setaside.Replayer {
	t.Cleanup(func() { _ = a.Close() })
	return setaside.NewReplayer(a, setaside.Server{
		Ring: uncached{}, Runtime: node.NewLive(), Ready: func() bool { return true }, Placement: bySlot, Report: report,
		Discarding: func() {},
	})
}

// After a restart, an export gets every value of each key from old to new, although they span pages and stores. An older
// client gets the newest.
func TestReadSeveralValues(t *testing.T) {
	const keys = 10
	dir := t.TempDir()
	a, err := setaside.Open(OnDisk(dir))
	if err != nil {
		t.Fatal(err)
	}
	replayer := newReplayer(t, a, nil)
	for i, keeper := range []setaside.Keeper{replayer, a, replayer} {
		disk := store.NewMemory()
		for k := range keys {
			key := fmt.Append(nil, k)
			_, failed := disk.Apply([]node.Record{{Place: ring.BySlot.Of(key), Key: key, Value: make([]byte, 150<<10), Version: node.Version{Time: uint64(i + 1)}}})
			err = errors.Join(err, failed)
		}
		_, failed := keeper.Add(t.Context(), disk, ring.FullArc())
		err = errors.Join(err, failed)
	}
	if err := errors.Join(err, a.Close()); err != nil {
		t.Fatal(err)
	}
	if a, err = setaside.Open(OnDisk(dir)); err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	for want, first := range map[string]*chordv1.Version{"123": {}, "3": nil} {
		got, request := "", &chordv1.ReadSetAsideRequest{AfterVersion: first}
		for more := true; more; {
			response, err := Service{Archive: a, Placement: bySlot}.ReadSetAside(t.Context(), request)
			if err != nil {
				t.Fatal(err)
			}
			more = len(response.Records) > 0
			for _, r := range response.Records {
				got, request.After = got+fmt.Sprint(r.Version.Time), r.Key
				if first != nil {
					request.AfterVersion = r.Version
				}
			}
		}
		if got != strings.Repeat(want, keys) {
			t.Errorf("got the versions %s, want %s for each key", got, want)
		}
	}
}

// Pending records that cannot be opened are reported, and an operator can give them up.
func TestBrokenPendingStore(t *testing.T) { raced.Bubble(t, testBrokenPendingStore) }

func testBrokenPendingStore(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, pendingName), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	a, err := setaside.Open(OnDisk(dir))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	replayer := newReplayer(t, a, func(setaside.Report) { cancel() })
	replayer.Run(ctx)
	if s := replayer.Status(); err == nil || s.Replaying == 0 || s.Err == nil {
		t.Fatalf("got the error %v and the status %+v", err, s)
	}
	if _, err := replayer.Discard(); err != nil || replayer.Status() != (setaside.Status{}) {
		t.Errorf("after the discard: %v, %+v", err, replayer.Status())
	}
}
