package connect

import (
	"fmt"
	"math"
	"net"
	"net/netip"
	"strconv"
	"strings"
)

// DefaultPort is the port of a server whose address names none.
const DefaultPort = "7400"

// CompleteAddr adds the port to an address that has none.
func CompleteAddr(addr, port string) (string, error) {
	addr = strings.TrimSpace(addr)
	if addr == "" || strings.ContainsAny(addr, " \t") {
		return "", fmt.Errorf("the address must have the form host:port")
	}
	if strings.Contains(addr, "/") {
		return "", fmt.Errorf("the address must have the form host:port, and cannot be a URL or a path")
	}
	host, p, err := net.SplitHostPort(addr)
	if err != nil {
		host, p = strings.Trim(addr, "[]"), port
		if _, err := netip.ParseAddr(host); err != nil && strings.Contains(host, ":") {
			return "", fmt.Errorf("the address must have the form host:port")
		}
	}
	if host == "" {
		host = "127.0.0.1"
	} else if strings.Trim(host, "0123456789") == "" {
		return "", fmt.Errorf("the address must have the form host:port, such as 127.0.0.1:%s", host)
	}
	if p == "" {
		p = port
	}
	if n, err := strconv.Atoi(p); err == nil && n > math.MaxUint16 {
		return "", fmt.Errorf("the port must be at most %d", math.MaxUint16)
	}
	return net.JoinHostPort(host, p), nil
}

// IsLoopback reports whether an address is one of this machine only.
func IsLoopback(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	ip := net.ParseIP(host)
	return err == nil && (ip != nil && ip.IsLoopback() || strings.EqualFold(host, "localhost"))
}

// ShortList joins addresses for a message, and abbreviates a long list.
func ShortList(addrs []string) string {
	const most = 4
	if len(addrs) <= most {
		return strings.Join(addrs, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(addrs[:most], ", "), len(addrs)-most)
}
