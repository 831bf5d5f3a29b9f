package frontend

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"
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

// PortMap maps the ports on which a server listens to the ports that its clients must use, as behind Docker or a NodePort.
type PortMap map[int]int

// ParsePortMap parses entries of the form PORT=PUBLIC. Each PORT must be the port of one of the listen addresses.
func ParsePortMap(entries []string, listening ...string) (PortMap, error) {
	ports := make(PortMap)
	for _, entry := range entries {
		left, right, _ := strings.Cut(entry, "=")
		own, public := parsePort(left), parsePort(right)
		switch {
		case own == 0 || public == 0:
			return nil, fmt.Errorf("%q must have the form PORT=PUBLIC, such as 6479=30479, with ports from 1 to 65535", entry)
		case ports[own] != 0:
			return nil, fmt.Errorf("the port %d is listed twice", own)
		case !slices.ContainsFunc(listening, func(addr string) bool { return portOf(addr) == own }):
			return nil, fmt.Errorf("%q must begin with the port of --resp-single, --resp-replica or --resp-sentinel", entry)
		}
		ports[own] = public
	}
	return ports, nil
}

// parsePort returns 0 if the text is not a port number.
func parsePort(text string) int {
	port, err := strconv.ParseUint(strings.TrimSpace(text), 10, 16)
	if err != nil {
		return 0
	}
	return int(port)
}

// apply replaces the port of a listen address, if the port is mapped.
func (m PortMap) apply(addr string) string {
	public, mapped := m[portOf(addr)]
	if !mapped {
		return addr
	}
	host, _, _ := net.SplitHostPort(addr)
	return net.JoinHostPort(host, strconv.Itoa(public))
}
