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
func (p *process) sharedSettings() map[string]string {
	write, read := p.local.Config.Quorums()
	sizes := p.upgrade.Limits().Shared(p.upgrade.Step())
	values := doctor.BasicSettings(&doctor.Process{
		Replicas: p.cfg.Replicas, WriteQuorum: write, ReadQuorum: read,
		MaxKeyBytes: sizes.Key, MaxValueBytes: sizes.Value, Evict: p.local.Evict, Store: p.cfg.Store,
	})
	values["peer-to-peer"] = fmt.Sprint(p.cfg.PeerToPeer)
	if p.cfg.PeerToPeer && p.cfg.Store != StoreMemory {
		values["work-offline"] = fmt.Sprint(p.cfg.WorkOffline)
	}
	values["forget-dead"] = p.cfg.ForgetDead.String()
	values["tombstone-grace"] = p.cfg.TombstoneGrace.String()
	values["memcached-db"] = fmt.Sprint(p.cfg.MemcachedDB)
	values["resp-sentinel-name"] = p.cfg.masterNames()
	if p.cfg.Store != StoreMemory {
		values["sync"] = p.cfg.Sync
	}
	if p.cfg.Gossip != Off {
		values["gossip-pace"] = p.cfg.GossipPace.String()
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
