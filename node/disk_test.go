package node_test

import (
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// disk wraps a server's store, so that a test can access records by key without computing ring positions.
type disk struct {
	node.Store
	rule ring.Placement
}

func (p *process) disk() disk { return disk{p.store, p.Placement()} }

func (d disk) Get(key []byte) (node.Record, bool, error) { return d.Store.GetAt(d.rule.Of(key), key) }

func (d disk) Version(key []byte) (node.Version, error) {
	return d.Store.VersionAt(d.rule.Of(key), key)
}

func (d disk) Apply(records []node.Record) ([]node.Version, error) {
	for i := range records {
		records[i].Place = d.rule.Of(records[i].Key)
	}
	return d.Store.Apply(records)
}

func (d disk) Drop(entries []node.Entry) (int, error) {
	for i := range entries {
		entries[i].Place = d.rule.Of(entries[i].Key)
	}
	return d.Store.Drop(entries)
}
