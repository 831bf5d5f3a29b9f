package doctor

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// SharedSetting is a setting that must be the same on all servers of a ring.
type SharedSetting struct {
	Flag string // of chordd, without the dashes
	Risk string // what can happen while the servers differ
}

// SharedSettings is the source of the finding "settings" and of the table in the documentation. Servers report these
// settings to chord doctor, and as the metric that the alert compares. A server never refuses a peer because of them,
// so a rolling restart can change them.
func SharedSettings() []SharedSetting {
	return []SharedSetting{
		{"replicas", "each key has only as many replicas as its owner is configured for"},
		{"write-quorum", "the ring gives only the guarantees of the smallest write quorum"},
		{"read-quorum", "the ring gives only the guarantees of the smallest read quorum"},
		{"store", "a restart erases the replicas that are in memory"},
		{"sync", "a power failure can lose writes that a server has acknowledged without waiting for its disk"},
		{"peer-to-peer", "some servers give up on failed replicas, and lose writes that the other servers would wait for"},
		{"forget-dead", "some servers give up on failed replicas earlier than the others, which can lose writes"},
		{"work-offline", "some peers stop serving without a quorum, and can hold forced elections that the others would avoid"},
		{"max-key-bytes", "some servers reject keys that the others accept"},
		{"max-value-bytes", "some servers reject values that the others accept"},
		{"tombstone-grace", "tombstones are kept longer than some servers are configured for"},
		{"gossip-pace", "servers disagree on how soon a silent server counts as failed"},
		{"evict", "servers disagree on which keys they may evict"},
		{"memcached-db", "memcached clients of different servers do not see each other's writes"},
		{"resp-sentinel-name", "a master name is unknown on some servers, or stands for another database"},
	}
}

// BasicSettings returns the values of those SharedSettings that follow from the fields that every version reports.
func BasicSettings(p *Process) map[string]string {
	quorum := func(n int) string {
		if n == p.Replicas/2+1 { // so that a different --replicas is reported only once
			return "a majority"
		}
		return strconv.Itoa(n)
	}
	return map[string]string{
		"replicas": strconv.Itoa(p.Replicas), "write-quorum": quorum(p.WriteQuorum), "read-quorum": quorum(p.ReadQuorum),
		"max-key-bytes": strconv.Itoa(p.MaxKeyBytes), "max-value-bytes": strconv.Itoa(p.MaxValueBytes),
		"store": p.Store, "evict": cmp.Or(EvictText(p.Evict), "not set"),
	}
}

// unequalSettings compares each setting among the servers that report it. It does not say which value is right,
// because the minority may be the start of a rolling restart.
func unequalSettings(x *exam) (all []Finding) {
	servers := map[string]map[string][]string{} // by flag and value
	for _, p := range x.members {
		values := p.Settings
		if len(values) == 0 {
			values = BasicSettings(p)
		}
		for flag, value := range values {
			if servers[flag] == nil {
				servers[flag] = map[string][]string{}
			}
			servers[flag][value] = append(servers[flag][value], p.Addr)
		}
	}
	for _, s := range SharedSettings() {
		with := servers[s.Flag]
		if len(with) < 2 {
			continue
		}
		var groups []string
		for _, value := range slices.Sorted(maps.Keys(with)) {
			groups = append(groups, value+" on "+list(with[value]))
		}
		all = append(all, Finding{
			What: "servers have different values of --" + s.Flag,
			Why:  fmt.Sprintf("it is %s, so %s", strings.Join(groups, ", but "), s.Risk),
			Do:   []Step{{Text: "restart the servers that have the wrong --" + s.Flag + ", one at a time, with the right value"}},
		})
	}
	return all
}

// wantedReplicas returns the largest --replicas. Replica sets are judged by it, because a server with a smaller value
// considers its own sets complete.
func (x *exam) wantedReplicas() (n int) {
	for _, p := range x.members {
		n = max(n, p.Replicas)
	}
	return n
}

func mixedVersions(x *exam) []Finding {
	for _, p := range x.members {
		if first := x.members[0]; p.Version != first.Version {
			return []Finding{{
				What: "servers have different versions",
				Why:  fmt.Sprintf("%s has %s, %s has %s", first.Addr, first.Version, p.Addr, p.Version),
				Do:   []Step{{Text: "restart the servers that differ, one at a time, with the same version"}},
			}}
		}
	}
	return nil
}
