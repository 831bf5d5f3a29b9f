package address

import (
	"net/netip"
	"testing"

	"github.com/rs/zerolog"
)

// bridged is a machine whose first interface is a bridge for virtual machines. An empty source means that there is no
// default route.
type bridged struct{ source4, source6 string }

const bridgeAddr = "192.168.122.1"

func (bridged) Has(netip.Addr) bool { return true }

func (bridged) First() netip.Addr { return netip.MustParseAddr(bridgeAddr) }

func (b bridged) Source(to netip.Addr) netip.Addr {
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
		if got := awaitAddress(t.Context(), machine, netip.Addr{}, nil, zerolog.Nop()); got.String() != want {
			t.Errorf("%+v: got %v, want %s", machine, got, want)
		}
	}
}
