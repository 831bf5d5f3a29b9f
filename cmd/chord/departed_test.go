package main

import (
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/host"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
)

// Nobody is asked to start a peer that has left, not even by a peer that has slept through the departure.
func TestDoctorForgetsDepartedPeers(t *testing.T) {
	testtier.FullOnly(t)
	for name, gossip := range map[string]string{"gossip": "", "no gossip": host.Off} {
		t.Run(name, func(t *testing.T) {
			memnet.Bubble(t, func(t *testing.T) {
				r := startPeers(t, 4, func(c *host.Config) { c.Gossip = gossip })
				departed := r.peers[3]
				wantForgotten := func(when string, peers ...*testPeer) {
					for _, p := range peers {
						a, out, _ := realApp()
						a.run(t.Context(), []string{"doctor", "--server", p.cfg.Listen})
						if out.Len() == 0 || strings.Contains(out.String(), departed.cfg.Listen) {
							t.Errorf("%s, %s reports:\n%s", when, p.cfg.Listen, out)
						}
					}
				}
				r.peers[2].setAsleep(true)
				time.Sleep(20 * time.Second)
				r.run(0, time.Minute, "", "leave --yes --server "+departed.cfg.Listen)
				departed.crash()
				departed.setAsleep(true)
				time.Sleep(30 * time.Second)
				wantForgotten("after the departure", r.peers[0])
				r.peers[2].setAsleep(false)
				time.Sleep(time.Minute)
				wantForgotten("after the return", r.peers[0], r.peers[2])
				r.peers[0].setAsleep(true)
				r.peers[1].setAsleep(true)
				time.Sleep(30 * time.Second)
				wantForgotten("offline", r.peers[2])
			})
		})
	}
}
