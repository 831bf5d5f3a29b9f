package format

import (
	"github.com/chordkv/chord/internal/redis/dump"
	"github.com/chordkv/chord/internal/redis/rdb"
	"github.com/chordkv/chord/internal/redis/stream"
)

// This file converts the streams of a snapshot.

func (v *snapshotValue) Entry(id rdb.ID, fields [][]byte) {
	v.checkStream(v.stream.Add(stream.Entry{ID: stream.ID(id), Fields: fields}))
}

func (v *snapshotValue) Stream(s *rdb.StreamState) {
	if s.Producers > 0 {
		v.key.dropped = leftOutProducers
	}
	v.checkStream(v.stream.Finish(dump.StreamOf(s)))
}

func (v *snapshotValue) checkStream(err error) {
	if err != nil && v.err == nil {
		v.err = corruptValue(v.key.Key, err)
	}
}
