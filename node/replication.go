package node

import "github.com/chordkv/chord/internal/replication"

func init() {
	replication.InSync = func(process any) int {
		if p, ok := process.(*Process); ok && p.owner != nil {
			return p.owner.InSyncReplicas()
		}
		return 0
	}
	replication.Replicas = func(process any) []string {
		if p, ok := process.(*Process); ok && p.owner != nil {
			return p.owner.ReplicaAddrs()
		}
		return nil
	}
	replication.Of = func(process any) *replication.Status {
		if p, ok := process.(*Process); ok && p.owner != nil {
			return p.owner.Replication()
		}
		return nil
	}
}
