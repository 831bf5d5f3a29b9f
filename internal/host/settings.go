package host

import (
	"fmt"
	"slices"
	"strings"

	"github.com/chordkv/chord/internal/host/sentinel"
	"github.com/chordkv/chord/internal/observe/doctor"
	"github.com/chordkv/chord/rpc/door"
)

// sharedSettings returns the server's values of doctor.SharedSettings. Equivalent settings have equal values.
func (e *env) sharedSettings() map[string]string {
	write, read := e.local.Config.Quorums()
	sizes := e.upgrade.Limits().Shared(e.upgrade.Step())
	values := doctor.BasicSettings(&doctor.Process{
		Replicas: e.cfg.Replicas, WriteQuorum: write, ReadQuorum: read,
		MaxKeyBytes: sizes.Key, MaxValueBytes: sizes.Value, Evict: e.local.Evict, Store: e.cfg.Store,
	})
	values["peer-to-peer"] = fmt.Sprint(e.cfg.PeerToPeer)
	if e.cfg.PeerToPeer && e.cfg.Store != StoreMemory {
		values["work-offline"] = fmt.Sprint(e.cfg.WorkOffline)
	}
	values["forget-dead"] = e.cfg.ForgetDead.String()
	values["tombstone-grace"] = e.cfg.TombstoneGrace.String()
	values["memcached-db"] = fmt.Sprint(e.cfg.MemcachedDB)
	values["resp-sentinel-name"] = e.cfg.masterNames()
	if e.cfg.Store != StoreMemory {
		values["sync"] = e.cfg.Sync
	}
	if e.cfg.Gossip != Off {
		values["gossip-pace"] = e.cfg.GossipPace.String()
	}
	return values
}

// masterNames returns --resp-sentinel-name in a canonical form.
func (c Config) masterNames() string {
	names, _ := sentinel.ParseNames(c.RespSentinelNames) // Config.Validate has checked them
	var entries []string
	for _, name := range names[:max(0, len(names)-door.Databases)] { // the rest are db0 to db15
		entries = append(entries, fmt.Sprintf("%s=%d", name.Text, name.Database))
	}
	slices.Sort(entries)
	return strings.Join(entries, ",")
}
