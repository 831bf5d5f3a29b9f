package memcache

import (
	"net"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/activity"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

func TestTracking(t *testing.T) {
	keys := door.NewKeys(nil)
	keys.Activity = door.NewActivity()
	d, prefix := New(Config{Keys: keys}), door.DatabasePrefix(3)
	conn, _ := net.Pipe()
	s := d.Session(conn).(*session)
	s.run = &run{requests: []request{ // "get a a": the request that ends the reply has the prefix, but no key
		{op: node.Op{Key: []byte(prefix + "a")}},
		{op: node.Op{Key: []byte(prefix + "a")}},
		{op: node.Op{Key: []byte(prefix)}, metric: d.commands["get"].metric},
	}}
	now, took := time.Now(), time.Second
	if allocs := testing.AllocsPerRun(199, func() { took++; s.track(took, now) }); allocs != 0 {
		t.Errorf("%v allocations per command", allocs)
	}
	got := keys.Activity.Snapshot(now.Add(5 * time.Second))
	if got.Rates[activity.Memcached] != 200/5 || len(got.Keys) != 1 || got.Keys[0].Database != 3 || string(got.Keys[0].Name) != "a" {
		t.Errorf("rates %v, keys %+v", got.Rates, got.Keys)
	}
}
