package address

import (
	"slices"
	"testing"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/contract"
)

func TestNeededRelays(t *testing.T) {
	const public, private, own = "203.0.113.1:7400", "10.0.0.1:7400", "192.168.1.10:7400"
	guest := network.GuestAddr([16]byte{})
	reaches := func(peer string) callBack { return callBack{contract.CallBack{PeerToPeer: true, Addr: peer}, peer} }
	failsSeeing := func(peer, source string) callBack {
		return callBack{contract.CallBack{PeerToPeer: true, Addr: peer, Failure: "timeout", Source: source}, peer}
	}
	fails := func(peer string) callBack { return failsSeeing(peer, "198.51.100.1") }
	forwarded := callBack{contract.CallBack{PeerToPeer: true, Addr: public}, private}
	for name, c := range map[string]struct {
		own      string
		attempts []callBack
		want     []string
	}{
		"nobody responds":                     {own, nil, nil},
		"reachable":                           {own, []callBack{reaches(public), reaches(guest)}, nil},
		"behind NAT":                          {own, []callBack{fails(public), fails(guest)}, []string{public}},
		"reached from its own home":           {own, []callBack{reaches(private), fails(public)}, []string{public}},
		"behind a carrier's NAT":              {"100.64.0.9:7400", []callBack{reaches(private), fails(public)}, []string{public}},
		"in the home of a public relay":       {own, []callBack{reaches(public), fails(guest)}, []string{public}},
		"as reachable as the other relay":     {own, []callBack{reaches(private), fails(guest)}, nil},
		"public, with one broken link":        {"203.0.113.9:7400", []callBack{reaches(private), fails(public)}, nil},
		"private, with one broken link":       {own, []callBack{reaches(private), failsSeeing("10.0.0.2:7400", "192.168.1.10")}, nil},
		"behind a second router":              {own, []callBack{reaches("192.168.1.11:7400"), fails(private)}, []string{private}},
		"beside a relay without NAT loopback": {own, []callBack{forwarded, fails(guest)}, []string{private}},
		"public, behind a firewall":           {"203.0.113.9:7400", []callBack{fails(public)}, []string{public}},
		"in a ring without --peer-to-peer":    {own, []callBack{{contract.CallBack{Failure: "timeout"}, public}}, nil},
	} {
		var got []string
		for _, relay := range neededRelays(c.own, c.attempts) {
			got = append(got, relay.peer)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
