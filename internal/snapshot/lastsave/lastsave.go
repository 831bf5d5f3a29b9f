package lastsave

import (
	"context"
	"encoding/json"
	"time"

	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/node"
)

// Key holds the record.
const Key = keyspace.SettingPrefix + "last-snapshot"

// Ring executes operations.
type Ring interface {
	Do(context.Context, node.Op) (node.Result, error)
}

type record struct {
	Cluster string    `json:"cluster"` // a restore copies the record into a ring to which it does not apply
	Time    time.Time `json:"time"`
}

// Write records that a cluster's state at the given time has been saved.
func Write(ctx context.Context, r Ring, cluster string, taken time.Time) error {
	value, err := json.Marshal(record{cluster, taken})
	if err != nil {
		return err
	}
	_, err = r.Do(ctx, node.Op{Kind: node.OpPut, Key: []byte(Key), Value: value, Shrinks: true}) // a full ring can be saved too
	return err
}

// Parse returns the time in a value of Key, or the zero time if the value describes another cluster.
func Parse(value []byte, cluster string) (time.Time, error) {
	var last record
	if err := json.Unmarshal(value, &last); err != nil || last.Cluster != cluster {
		return time.Time{}, err
	}
	return last.Time, nil
}
