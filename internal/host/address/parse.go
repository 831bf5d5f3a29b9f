package address

import (
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"unicode"

	"github.com/chordkv/chord/internal/input/typed"
)

// DefaultPort is the port of an address that names none.
const DefaultPort = 7400

// Split splits HOST:PORT; the host may be empty, the port must be a number.
func Split(addr string) (host string, port int, err error) {
	if err := typed.Value(addr); err != nil {
		return "", 0, fmt.Errorf("%q: %w", addr, err)
	}
	if strings.ContainsFunc(addr, unicode.IsSpace) {
		return "", 0, fmt.Errorf("the address %q contains a space; use HOST:PORT, and separate list items with commas", addr)
	}
	host, portText, err := net.SplitHostPort(addr)
	if err != nil {
		return "", 0, fmt.Errorf("the address %q must have the form HOST:PORT, such as 127.0.0.1:7400", addr)
	}
	n, err := strconv.ParseUint(portText, 10, 16)
	if err != nil {
		return "", 0, fmt.Errorf("the address %q must end with a port from 0 to 65535", addr)
	}
	return host, int(n), nil
}

// WithPort adds the port where processes listen by default to a host that has none.
func WithPort(addr string) string {
	host := strings.TrimSuffix(strings.TrimPrefix(strings.TrimSpace(addr), "["), "]")
	if _, err := netip.ParseAddr(host); err == nil || IsName(host) && strings.Trim(host, "0123456789") != "" { // or it is a port
		return net.JoinHostPort(host, strconv.Itoa(DefaultPort))
	}
	return addr
}

// ShiftPort adds to the port of a valid address; port 0, any that is free, stays.
func ShiftPort(addr string, by int) string {
	host, port, err := Split(addr)
	if err != nil || port == 0 {
		return addr
	}
	return net.JoinHostPort(host, strconv.Itoa(port+by))
}

// IsLoopback reports whether only this machine can reach the host. A name other than localhost may resolve to anything.
func IsLoopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && ip.IsLoopback()
}

// IsUnspecified reports whether the host stands for all addresses of the machine.
func IsUnspecified(host string) bool {
	ip, err := netip.ParseAddr(host)
	return host == "" || err == nil && ip.IsUnspecified()
}

// ipOf returns the IP address in HOST:PORT, or the zero Addr if the host is a name.
func ipOf(addr string) netip.Addr {
	parsed, _ := netip.ParseAddrPort(addr)
	return parsed.Addr().Unmap()
}

// IsName reports whether text has the syntax of a host name.
func IsName(text string) bool { return len(text) <= maxNameBytes && hostName.MatchString(text) }
