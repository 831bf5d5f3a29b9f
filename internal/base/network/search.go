package network

import (
	"context"
	"net"
	"os"
	"strings"
)

const resolvConf = "/etc/resolv.conf"

// lookupConfirmed is like r.LookupIPAddr, but reports that a name with known addresses does not exist only if DNS says so
// for every search domain in the file conf.
//
// A resolver skips the search domains that fail, and returns the error for the bare name. That name never exists for a
// Kubernetes pod, so an outage of the cluster's zone would look like the removal of all peers. StrictErrors alone is not
// enough, because it ignores responses such as REFUSED, and does not apply to the C library's resolver.
func lookupConfirmed(ctx context.Context, r *net.Resolver, conf, host string) ([]net.IPAddr, error) {
	ips, err := r.LookupIPAddr(ctx, host)
	if known, _ := LastKnown(host); known == nil || !notFound(err) {
		return ips, err
	}
	// Without StrictErrors, an empty answer for one address family could hide a failure for the other.
	strict := &net.Resolver{PreferGo: r.PreferGo, Dial: r.Dial, StrictErrors: true}
	for _, name := range searchNames(conf, host) {
		ips, err := strict.LookupIPAddr(ctx, name)
		if !notFound(err) {
			return ips, err
		}
	}
	return nil, err
}

// searchNames returns the host in each search domain of the file conf, and then the host itself, which covers the
// domains that the resolver gets from elsewhere.
func searchNames(conf, host string) (names []string) {
	if strings.HasSuffix(host, ".") {
		return []string{host}
	}
	text, _ := os.ReadFile(conf) // the resolver also treats an unreadable file as empty
	var domains []string
	for line := range strings.Lines(string(text)) {
		if f := strings.Fields(line); len(f) > 1 && (f[0] == "search" || f[0] == "domain") {
			domains = f[1:] // the last such line applies
		}
	}
	for _, domain := range domains {
		if domain != "." {
			names = append(names, host+"."+strings.TrimSuffix(domain, ".")+".")
		}
	}
	return append(names, host)
}
