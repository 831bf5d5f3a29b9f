package wire

import (
	"math"
	"testing"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// A joining server saves these values, so it must not accept any that it could not start with.
func TestInvalidPeerSettings(t *testing.T) {
	for _, m := range []*chordv1.PeerSettings{{}, {Replicas: math.MaxUint32}, {Replicas: 3, ForgetDeadNs: -1}} {
		if got, err := peerSettingsFromProto(m); err == nil {
			t.Errorf("%v: got %+v, want an error", m, got)
		}
	}
}
