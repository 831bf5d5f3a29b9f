package node_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// chunked returns the manifest and the only block of a value. One letter identifies the upload.
func chunked(key, upload string) (manifest, block []byte) {
	manifest = []byte("\x01" + strings.Repeat(upload, 16))
	return manifest, []byte(keyspace.BlocksOf(ring.Hash([]byte(key)), manifest) + key)
}

// upload stores a chunked value as a client does, and deletes the block of the value that it replaces.
func (f *fork) upload(p *process, key, upload string) {
	manifest, block := chunked(key, upload)
	f.do(p, node.Op{Kind: node.OpPut, Key: block, Value: []byte(key)})
	if old := f.do(p, node.Op{Kind: node.OpManifest, Key: []byte(key), Value: manifest}).Replaced; old != nil {
		_, block = chunked(key, string(old[1:2]))
		f.do(p, node.Op{Kind: node.OpDelete, Key: block})
	}
	time.Sleep(5 * time.Millisecond)
}

// A file that one side has replaced leaves no conflict. A file that is a conflict keeps the blocks that the ring has deleted.
func TestReplayDropsOverwrittenBlocks(t *testing.T) {
	inFork(t, true, func(f *fork) {
		for _, key := range []string{"ring", "away", "deleted", "imported"} {
			f.upload(f.away, key, "a")
		}
		older := store.NewMemory() // a replica that has missed the import
		f.share(anyRecord, append(f.stores(), older)...)
		f.upload(f.away, "away", "b")
		manifest, _ := chunked("imported", "a")
		f.do(f.away, node.Op{Kind: node.OpManifest, Key: []byte("imported"), Value: manifest})
		time.Sleep(5 * time.Millisecond)
		f.upload(f.ring, "ring", "b")
		f.upload(f.ring, "imported", "b")
		_, block := chunked("deleted", "a")
		f.do(f.ring, node.Op{Kind: node.OpDelete, Key: []byte("deleted")})
		f.do(f.ring, node.Op{Kind: node.OpDelete, Key: block})
		f.setAside(older)
		f.comeBack()

		var got [][]byte
		for page, _ := f.archive.Page(node.Record{}); len(page) > 0; page, _ = f.archive.Page(page[len(page)-1]) {
			for _, r := range page {
				got = append(got, r.Key)
			}
		}
		_, block = chunked("imported", "a")
		if slices.SortFunc(got, bytes.Compare); !slices.EqualFunc(got, [][]byte{block, []byte("imported")}, bytes.Equal) {
			f.t.Errorf("got the conflicts %q, want the imported value and its block", got)
		}
	})
}
