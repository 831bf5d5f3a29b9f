package node

import "example.com/bad/internal/contract"

func probeUnderLock(peers contract.Peers) {
	peers.Probe() // want "a call of Peers.Probe in state_contract.go is banned in node; use a call from outside the state file, where no lock is held (rule 5)"
}
