package frontend

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
)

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
