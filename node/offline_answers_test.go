package node_test

import (
	"context"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
)

// freezeCopy writes the value "old", and keeps later writes of the key out of the first peer's copy.
func (s split) freezeCopy(key string) {
	s.frozenCopy.Store(&node.Record{Key: []byte(key), Value: []byte("old"), Version: s.must(plainPut(key, "old")).Version})
}

func (s split) catchUp() {
	s.frozenCopy.Store(nil)
	s.lateProbes.Store(false)
}

// Just after its return, a peer has a stale copy and late probes. Its clients must not go back to an older value, and their
// updates must leave no conflict.
func TestOfflinePeerRemembersAnswers(t *testing.T) {
	for name, test := range map[string]struct {
		op   node.Op
		want string
	}{
		"get":    {plainGet("key"), "theirs"},
		"put":    {plainPut("key", "mine"), "mine"},
		"delete": {node.Op{Kind: node.OpDelete, Key: []byte("key")}, ""},
		"expiry": {node.Op{Kind: node.OpPut, Key: []byte("key"), Value: []byte("brief"), TTL: time.Second}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			inSplit(t, 3, func(s split) {
				s.freezeCopy("key")
				s.put(s.procs[1], "key", "theirs")
				s.partlyClosed.Store(true)
				if s.must(test.op).Offline {
					s.t.Fatal("the key has a quorum, but is served offline")
				}
				s.lateProbes.Store(true)
				time.Sleep(time.Minute)
				s.want("key", test.want, true)
				s.must(plainPut("key", "updated"))
				s.want("key", "updated", true)
				s.catchUp()
				s.wantReplayed()
				s.wantValue(s.procs[1], "key", "updated")
			})
		})
	}
}

// The peer still has an offline write that it has replayed, and that a client has overwritten in the ring.
func TestReplayedWriteIsNoConflictOfAnAnswer(t *testing.T) {
	inSplit(t, 3, func(s split) {
		s.freezeCopy("key")
		s.partlyClosed.Store(true)
		for i, value := range []string{"offline", "in the ring", "offline again"} {
			offline := i != 1
			s.lateProbes.Store(offline)
			s.must(plainPut("key", value))
			s.want("key", value, offline)
		}
		s.catchUp()
		s.wantReplayed()
	})
}

// One client writes offline while another waits for the ring, whose answer is newer. That write has not been replayed, so
// the next one must keep it.
func TestAnswerDoesNotHideOfflineWrite(t *testing.T) {
	inSplit(t, 3, func(s split) {
		s.freezeCopy("key")
		s.partlyClosed.Store(true)
		s.beforeRing = func() {
			s.lateProbes.Store(true)
			s.must(plainPut("key", "offline"))
			s.put(s.procs[1], "key", "theirs")
		}
		s.want("key", "theirs", false)
		s.must(plainPut("key", "updated"))
		s.catchUp()
		s.wantReplayed("key=offline")
	})
}

// The copy has purged the tombstone of a key that the peer once read from the ring.
func TestOldAnswerBringsNoKeyBack(t *testing.T) {
	inSplit(t, 2, func(s split) {
		s.frozenCopy.Store(new(node.Record))
		s.partlyClosed.Store(true)
		s.must(plainPut("key", "deleted later"))
		s.partlyClosed.Store(false)
		ctx, cancel := context.WithTimeout(s.t.Context(), 11*time.Minute)
		defer cancel()
		s.Run(ctx)
		s.disconnect()
		s.want("key", "", true)
	})
}

// The answers of the time before a peer works offline count too.
func TestPeerWithoutQuorumIsNotIdle(t *testing.T) {
	inSplit(t, 3, func(s split) {
		if !s.Idle() {
			s.t.Error("a peer of a healthy ring is not idle")
		}
		s.setLinks(s.procs[:1], s.procs[1:], errLinkDown)
		time.Sleep(giveUpTime - time.Second)
		if s.Idle() || s.Status().Active {
			s.t.Errorf("idle: %v, offline: %v, want neither", s.Idle(), s.Status().Active)
		}
	})
}
