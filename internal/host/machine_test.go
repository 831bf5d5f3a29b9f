package host

import (
	"net/netip"
	"testing"

	"github.com/rs/zerolog"
)

// bridged is a machine whose first interface is a bridge for virtual machines. An empty source means that there is no
// default route.
type bridged struct{ source4, source6 string }

const bridgeAddr = "192.168.122.1"

func (bridged) has(netip.Addr) bool { return true }

func (bridged) first() netip.Addr { return netip.MustParseAddr(bridgeAddr) }

func (b bridged) source(to netip.Addr) netip.Addr {
	text := b.source6
	if to.Is4() {
		text = b.source4
	}
	from, _ := netip.ParseAddr(text)
	return from
}

func TestFirstPeerTakesDefaultRoute(t *testing.T) {
	for machine, want := range map[bridged]string{
		{"10.0.0.1", "fd00::1"}: "10.0.0.1",
		{"", "fd00::1"}:         "fd00::1",
		{"169.254.0.1", "::1"}:  bridgeAddr,
		{"", ""}:                bridgeAddr,
	} {
		if got := awaitAddress(t.Context(), Options{Log: zerolog.Nop(), machine: machine}, netip.Addr{}, nil); got.String() != want {
			t.Errorf("%+v: got %v, want %s", machine, got, want)
		}
	}
}
