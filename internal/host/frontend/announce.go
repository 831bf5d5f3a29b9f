package frontend

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"github.com/chordkv/chord/rpc/gossip"
)

// announced returns where others find the door that listens at an address, if they reach this process at addr:
// HOST:PORT, or :PORT if the host is the same. It is empty if they reach the process, but only this machine the door.
func announced(door, addr, advertise string) string {
	host, port, _ := net.SplitHostPort(door)
	other, _, _ := net.SplitHostPort(addr)
	ip, _ := netip.ParseAddr(host)
	chosen, mapped := SplitAdvertised(advertise)
	switch {
	case chosen != "":
		host, port = chosen, cmp.Or(mapped, port)
	case host == "" || ip.IsUnspecified() || host == other:
		host = ""
	case ip.IsLoopback() && !loopback(other):
		return ""
	}
	return net.JoinHostPort(host, port)
}

func loopback(host string) bool {
	ip, _ := netip.ParseAddr(host)
	return host == "localhost" || ip.IsLoopback()
}

// SplitAdvertised splits HOST or HOST:PORT.
func SplitAdvertised(advertise string) (host, port string) {
	if host, port, err := net.SplitHostPort(advertise); err == nil {
		return host, port
	}
	return strings.Trim(advertise, "[]"), ""
}

// CheckAdvertised returns what is wrong with a Directory.Advertise.
func CheckAdvertised(advertise string) error {
	host, port := SplitAdvertised(advertise)
	ip, _ := netip.ParseAddr(host)
	n, err := strconv.ParseUint(cmp.Or(port, "1"), 10, 16)
	most := gossip.MaxDoorBytes - len("[]:65535")
	badHost := host == "" || ip.IsUnspecified() || len(host) > most || strings.ContainsAny(host, " \t\r\n")
	if advertise != "" && (badHost || err != nil || n == 0) {
		return fmt.Errorf("%q must be an address that clients can connect to, in the form HOST or HOST:PORT, with a host name of at most %d bytes", advertise, most)
	}
	return nil
}

// portOf returns the port of an address, 0 if it has none.
func portOf(addr string) int {
	_, text, _ := net.SplitHostPort(addr)
	port, _ := strconv.ParseUint(text, 10, 16)
	return int(port)
}
