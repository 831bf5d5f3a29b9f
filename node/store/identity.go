package store

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"time"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// identityFormat is the version of chord.json, and of everything else in a data directory. A directory in an older
// format is brought to this one when it is opened.
//
//	1  records, and a note of their number
//	2  with a hash tree beside them, which whoever does not know it would let go wrong
//	3  where records may have a history, which whoever does not know it would take for corrupt, and tombstones have an index, which he would let go
//	   wrong
//	4  where records may expire or be manifests, which whoever does not know it would take for corrupt
//	5  where keys may lie by slot, which whoever does not know it would look for elsewhere, and records may have flags and forms, which he would
//	   take for corrupt
//	6  where the process has promises, by which it keeps records: whoever does not know them would decide without those that others have
//
// A member of a ring that older versions have made is as it was until that has been founded anew: they can go back
// until then. A directory reaches receiptsFormat only through Dir.AllowReceipts.
const identityFormat = 6

// receiptsFormat is the format of a directory whose records may have receipts. Releases that support only format 6
// would treat those records as corrupt.
const receiptsFormat = 7

// identity is the content of chord.json.
type identity struct {
	Format      int            `json:"format"`
	Process     hexID          `json:"process"`
	Cluster     hexID          `json:"cluster"`             // zero until the process has joined one
	Placement   ring.Placement `json:"placement,omitempty"` // of the keys of that cluster; unset: by SHA-256, as all have it from before there was a choice
	VNodes      int            `json:"vnodes"`
	Incarnation uint64         `json:"incarnation"`
	Created     time.Time      `json:"created"`
	LastAlive   time.Time      `json:"last_alive"`
	Contact     *contact       `json:"contact,omitempty"` // of earlier versions
	Peers       []string       `json:"peers"`
	Checksum    string         `json:"checksum"` // CRC-32C of the file with this field empty
}

// contact is a time during which a process was in contact with its cluster.
type contact struct {
	Since time.Time `json:"since"`
	Until time.Time `json:"until"`
}

func newIdentity(opts DirOptions) (identity, error) {
	if opts.VNodes < 0 {
		return identity{}, fmt.Errorf("vnodes must be at least 1, but is %d", opts.VNodes)
	}
	id := identity{Format: identityFormat, VNodes: max(opts.VNodes, 1), Created: opts.Now().UTC()}
	id.LastAlive = id.Created // what it copies before it is a member is as old as that
	if _, err := io.ReadFull(opts.Random, id.Process[:]); err != nil {
		return identity{}, fmt.Errorf("generate a server ID: %w", err)
	}
	return id, nil
}

// encode returns the content of the file.
func (id identity) encode() []byte {
	id.Checksum = ""
	id.Checksum = fmt.Sprintf("%08x", crc32.Checksum(id.marshal(), castagnoli))
	return id.marshal()
}

func (id identity) marshal() []byte {
	raw, err := json.MarshalIndent(id, "", "  ")
	if err != nil {
		panic(err) // nothing in it can fail but a time after the year 9999
	}
	return append(raw, '\n')
}

// decodeIdentity reads what encode wrote.
func decodeIdentity(raw []byte) (identity, error) {
	var head struct {
		Format int `json:"format"`
	}
	if err := json.Unmarshal(raw, &head); err != nil {
		return identity{}, damaged(err)
	}
	if head.Format > receiptsFormat {
		return identity{}, fmt.Errorf("it was written by a newer version of Chord (data format %d), and this version supports only formats up to %d; run the newer version",
			head.Format, receiptsFormat)
	}
	var id identity
	if err := json.Unmarshal(raw, &id); err != nil {
		return identity{}, damaged(err)
	}
	if !bytes.Equal(id.encode(), raw) {
		return identity{}, damaged(errors.New("its checksum does not match"))
	}
	if id.Format < 1 || id.Process == (hexID{}) || id.VNodes < 1 || id.Incarnation < 1 {
		return identity{}, damaged(errors.New("a field is missing"))
	}
	return id, nil
}

func damaged(err error) error {
	return fmt.Errorf("%s is corrupt (%w): restore it from a backup, or start with an empty directory, which gives the server a new identity",
		identityName, err)
}

func (id identity) node() kv.Identity {
	return kv.Identity{Process: [16]byte(id.Process), VNodes: id.VNodes, Incarnation: id.Incarnation}
}

// check compares the identity with what the caller expects.
func (id identity) check(opts DirOptions) error {
	if want := hexID(opts.Cluster); want != (hexID{}) && id.Cluster != (hexID{}) && id.Cluster != want {
		return fmt.Errorf("it belongs to cluster %x, not %x", id.Cluster, want)
	}
	if opts.VNodes != 0 && opts.VNodes != id.VNodes {
		return fmt.Errorf("it was created with --vnodes %d, but the server was started with --vnodes %d. Restart with --vnodes %d. To change the number of vnodes, remove the server from the ring, and then start the server with an empty data directory", id.VNodes, opts.VNodes, id.VNodes)
	}
	return nil
}
