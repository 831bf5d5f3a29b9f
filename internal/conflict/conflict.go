// Package conflict stores the values that have lost against newer writes as keys of the ring, so that they outlive the
// peer that has found them, and every peer can list them.
//
// A conflict consists of two keys of the kind keyspace.Conflict:
//
//	PREFIX {conflicts} ID KEEPER   the header, a Conflict as JSON; the hash tag keeps all headers in one key range
//	PREFIX value ID KEEPER         the value, which is written first; a large one is an ordinary chunked value
//
// The keeper is the peer that has the value set aside. Each keeper writes its own keys, so that discarding one peer's
// records leaves those of the others alone. The tombstone of a header tells its keeper that the conflict was discarded.
//
// Servers and clients of earlier releases treat both keys like any other reserved key. No flush deletes them, and a
// collection of garbage finds the blocks in use. Only a token for all keys can read them.
package conflict

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/chunk"
)

// Conflict describes a value that has lost.
type Conflict struct {
	Key     []byte       `json:"key"`
	Version node.Version `json:"version"`
	Keeper  string       `json:"keeper"` // a server ID
	Bytes   int64        `json:"bytes"`
	Chunked bool         `json:"chunked,omitempty"`
	Form    node.Form    `json:"form,omitempty"`
	Flags   uint64       `json:"flags,omitempty"`
	Expires int64        `json:"expires,omitempty"`
}

// Of returns the conflict for a record that a peer has set aside.
func Of(r *node.Record, keeper [16]byte) *Conflict {
	return &Conflict{
		Key: r.Key, Version: r.Version, Keeper: fmt.Sprintf("%x", keeper), Chunked: r.Manifest, Form: r.Form, Flags: r.Flags, Expires: r.Expires,
	}
}

// ID names the conflict for users. It is the same for all keepers.
func (c *Conflict) ID() string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %d %s", c.Version.Time, c.Version.Origin, c.Key))
	return fmt.Sprintf("%x", sum[:8])
}

// Author returns the first digits of the ID of the server that accepted the write. A replay may have changed the others.
func (c *Conflict) Author() string { return fmt.Sprintf("%06x", forced.Author(c.Version)) }

// Expired reports whether the value's expiry has passed. Only a large conflict is still listed then.
func (c *Conflict) Expired() bool { return c.Expires != 0 && c.Expires <= time.Now().UnixMilli() }

const headerPrefix = keyspace.ConflictPrefix + "{conflicts}"

func (c *Conflict) headerKey() []byte { return []byte(headerPrefix + c.ID() + c.Keeper) }
func (c *Conflict) valueKey() []byte {
	return []byte(keyspace.ConflictPrefix + "value" + c.ID() + c.Keeper)
}

// State reports whether the ring has the conflict, and if not, whether it remembers that the conflict was discarded.
func (c *Conflict) State(ctx context.Context, from chunk.Ring) (stored, discarded bool, err error) {
	r, err := from.Do(ctx, node.Op{Kind: node.OpGet, Key: c.headerKey(), Bare: true})
	return r.Found, err == nil && !r.Found && !r.Version.IsZero(), err
}

// Store writes the conflict to the ring. Its value has c.Bytes bytes.
func (c *Conflict) Store(ctx context.Context, to chunk.Ring, value io.Reader) error {
	hello, err := to.Hello(ctx)
	if err != nil {
		return err
	}
	header := node.Op{Kind: node.OpPut, Key: c.headerKey()}
	if header.Value, err = json.Marshal(c); err != nil {
		return err
	}
	if c.Bytes > int64(min(chunk.BlockBytes, hello.MaxValueBytes)) {
		_, err = chunk.Upload(ctx, to, c.valueKey(), value, c.Bytes, chunk.Options{})
	} else {
		header.Expires = c.Expires // A chunked value cannot expire, and must not outlive its header.
		put := node.Op{Kind: node.OpPut, Key: c.valueKey(), Expires: c.Expires}
		if put.Value, err = io.ReadAll(value); err == nil {
			_, err = to.Do(ctx, put)
		}
	}
	if err == nil {
		_, err = to.Do(ctx, header)
	}
	return err
}

// Open returns the conflict's value. A collection is encoded like a small one.
func (c *Conflict) Open(ctx context.Context, from chunk.Ring) (io.ReadCloser, error) {
	r, err := from.Do(ctx, node.Op{Kind: node.OpGet, Key: c.valueKey()})
	if err != nil {
		return nil, err
	}
	if !r.Found {
		return nil, fmt.Errorf("%w: the conflict %s has been discarded or has expired", node.ErrCondition, c.ID())
	}
	value, _, err := Read(ctx, from, c.valueKey(), r)
	return value, err
}

// Record returns the record that the key had. It fails for a chunked value, whose own blocks may be gone.
func (c *Conflict) Record(ctx context.Context, from chunk.Ring) (r node.Record, err error) {
	if c.Chunked {
		return r, errors.New("it is a chunked value")
	}
	value, err := c.Open(ctx, from)
	if err != nil {
		return r, err
	}
	defer value.Close()
	r = node.Record{Key: c.Key, Version: c.Version, Form: c.Form, Flags: c.Flags, Expires: c.Expires}
	r.Value, err = io.ReadAll(value)
	return r, err
}

// maxConcurrent limits the requests for different conflicts. One at a time, thousands would take minutes on a long link.
const maxConcurrent = 64

// NextRecords calls Record for the first few conflicts concurrently, and for at least one.
func NextRecords(ctx context.Context, from chunk.Ring, conflicts []*Conflict) ([]node.Record, []error) {
	const maxBytes = 256 << 10 // a link of 1 Mbit/s carries that in two seconds
	n := 1
	for size := conflicts[0].Bytes; n < min(len(conflicts), maxConcurrent) && size+conflicts[n].Bytes <= maxBytes; n++ {
		size += conflicts[n].Bytes
	}
	records, errs := make([]node.Record, n), make([]error, n)
	var reads sync.WaitGroup
	for i, c := range conflicts[:n] {
		reads.Go(func() { records[i], errs[i] = c.Record(ctx, from) })
	}
	reads.Wait()
	for i, c := range conflicts[:n] {
		if errs[i] != nil && n > 1 { // on a thin link, it may have timed out behind the others
			records[i], errs[i] = c.Record(ctx, from)
		}
	}
	return records, errs
}

// Read returns the bytes of a plain or chunked value, and their number. The argument r is the result of reading the key.
func Read(ctx context.Context, from chunk.Ring, key []byte, r node.Result) (_ io.ReadCloser, size int64, _ error) {
	if !r.Manifest {
		return io.NopCloser(bytes.NewReader(r.Value)), int64(len(r.Value)), nil
	}
	v, err := chunk.Open(from, key, r, chunk.Options{})
	if err != nil {
		return nil, 0, err
	}
	reader, writer := io.Pipe()
	go func() { writer.CloseWithError(v.Download(ctx, writer, 0)) }() // ends when the reader is closed
	return reader, v.Size, nil
}

// Discard deletes the conflict from the ring. The header goes first, so that no listing shows a conflict without a value.
func (c *Conflict) Discard(ctx context.Context, from chunk.Ring) error {
	for _, key := range [][]byte{c.headerKey(), c.valueKey()} {
		if _, err := chunk.Do(ctx, from, node.Op{Kind: node.OpDelete, Key: key}); err != nil {
			return err
		}
	}
	return nil
}

// DiscardAll calls Discard concurrently, and returns the first error.
func DiscardAll(ctx context.Context, from chunk.Ring, conflicts []*Conflict) error {
	group, failed := errgroup.WithContext(ctx)
	group.SetLimit(maxConcurrent)
	for _, c := range conflicts {
		group.Go(func() error {
			if err := failed.Err(); err != nil {
				return err
			}
			return c.Discard(ctx, from) // to cancel it would leave the value behind
		})
	}
	return group.Wait()
}

// List returns the ring's conflicts from old to new, once for each keeper.
func List(ctx context.Context, from chunk.Scanner) (all []*Conflict, err error) {
	hello, err := from.Hello(ctx)
	if err != nil {
		return nil, err
	}
	arc, tagged := hello.Placement.TagArc([]byte(headerPrefix))
	if !tagged {
		arc = ring.FullArc()
	}
	isHeader := func(key []byte) bool { return bytes.HasPrefix(key, []byte(headerPrefix)) }
	err = from.Scan(ctx, arc, node.Cursor{}, rpc.ScanOptions{Only: isHeader}, func(r node.Record) error {
		// A client that may write all keys can forge a header, and must not make an operator overwrite a reserved key.
		c := new(Conflict)
		if json.Unmarshal(r.Value, c) == nil && keyspace.KindOf(c.Key) == keyspace.User && bytes.Equal(c.headerKey(), r.Key) {
			all = append(all, c)
		}
		return nil
	})
	slices.SortFunc(all, func(a, b *Conflict) int {
		return cmp.Or(cmp.Compare(a.Version.Time, b.Version.Time), bytes.Compare(a.headerKey(), b.headerKey()))
	})
	return all, err
}
