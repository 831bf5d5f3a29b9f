package wire

import (
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// StoredToProto encodes a message of a prefix watch. A message that names the server's neighbors also names its
// cluster.
func StoredToProto(s node.Stored, cluster node.ClusterID) *chordv1.WatchPrefixResponse {
	m := &chordv1.WatchPrefixResponse{Entries: EntriesToProto(s.Entries), Listed: s.Listed, Around: s.Around}
	if len(s.Around) > 0 {
		m.Cluster = ClusterToProto(cluster)
	}
	return m
}

// StoredFromProto decodes the output of StoredToProto, except for the cluster.
func StoredFromProto(m *chordv1.WatchPrefixResponse) (s node.Stored, err error) {
	if s.Entries, err = EntriesFromProto(m.GetEntries()); err != nil {
		return node.Stored{}, err
	}
	if err := checkCount("around", len(m.GetAround()), MaxItems); err != nil {
		return node.Stored{}, err
	}
	for _, addr := range m.GetAround() {
		if err := checkAddr("around", addr); err != nil {
			return node.Stored{}, err
		}
	}
	s.Listed, s.Around = m.GetListed(), m.GetAround()
	return s, nil
}
