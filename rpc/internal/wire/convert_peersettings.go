package wire

import (
	"math"
	"time"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// PeerSettingsToProto encodes node.Hello.PeerSettings for a server with the given settings.
func PeerSettingsToProto(c *node.Config) *chordv1.PeerSettings {
	if !c.PeerToPeer {
		return nil
	}
	return &chordv1.PeerSettings{Replicas: uint32(c.Replicas), ForgetDeadNs: int64(c.ForgetDead), WorkOffline: c.WorkOffline}
}

func peerSettingsFromProto(m *chordv1.PeerSettings) (*node.PeerSettings, error) {
	switch {
	case m == nil:
		return nil, nil
	case m.GetReplicas() < 1 || m.GetReplicas() > math.MaxInt32:
		return nil, BadField("peer_settings.replicas", "the value must be between 1 and %d, but is %d", math.MaxInt32, m.GetReplicas())
	case m.GetForgetDeadNs() < 0:
		return nil, BadField("peer_settings.forget_dead_ns", "the value must not be negative, but is %d", m.GetForgetDeadNs())
	}
	return &node.PeerSettings{Replicas: int(m.GetReplicas()), ForgetDead: time.Duration(m.GetForgetDeadNs()), WorkOffline: m.GetWorkOffline()}, nil
}
