package address

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode"

	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/host/telemetry"
	"github.com/chordkv/chord/internal/input/plaintext"
	"github.com/chordkv/chord/internal/input/typed"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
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

const (
	// sourceTimeout bounds one look at all of --join: a resolver that hangs delays a round by that, and nothing else.
	sourceTimeout = 2 * time.Second
	// maxSourceBytes bounds a file that --join names.
	maxSourceBytes = 1 << 20
	// maxBadLines is how many malformed lines of such a file one warning names.
	maxBadLines = 5
	// maxNameBytes is the length of the longest name of the DNS, with its last dot.
	maxNameBytes = 254
)

// errNoAddresses reports an empty source. That counts as a failure, so that no server mistakes itself for the first.
var errNoAddresses = errors.New("the DNS name or file lists no addresses")

// source is one value of --join: where addresses of members come from, anew each time.
type source interface {
	// resolve returns HOST:PORT of processes. With an error, those that it found nevertheless.
	resolve(ctx context.Context, r *net.Resolver) ([]string, error)
}

// The kinds of sources.
type (
	addrSource string   // HOST:PORT
	dnsSource  struct { // dns://NAME:PORT, every A and AAAA record
		name string
		port int
	}
	srvSource  string // dnssrv://_SERVICE._PROTO.NAME, every SRV record
	fileSource string // file://PATH, a HOST:PORT a line
)

var (
	_ source = addrSource("")
	_ source = dnsSource{}
	_ source = srvSource("")
	_ source = fileSource("")
)

const schemeMark = "://"

var (
	hostName  = regexp.MustCompile(`^[\w-]{1,63}(\.[\w-]{1,63})*\.?$`)
	srvPrefix = regexp.MustCompile(`^_[\w-]+\._[\w-]+\.[\w-]`)
)

// CheckSource returns an error if text is not a valid value of --join.
func CheckSource(text string) error {
	_, err := parseSource(text)
	return err
}

// parseSource returns what a value of --join stands for.
func parseSource(text string) (source, error) {
	scheme, rest, found := strings.Cut(text, schemeMark)
	if !found {
		return addrSource(text), checkSeed(text)
	}
	switch scheme {
	case "dns":
		return parseDNS(rest)
	case "dnssrv":
		if !IsName(rest) || !srvPrefix.MatchString(rest) {
			return nil, fmt.Errorf("%q must have the form dnssrv://_SERVICE._PROTO.NAME without a port, such as dnssrv://_chord._tcp.chord.example.com", text)
		}
		return srvSource(rest), nil
	case "file":
		if rest == "" {
			return nil, fmt.Errorf("%q must have the form file://PATH, such as file:///etc/chord/members", text)
		}
		if err := typed.Path(rest); err != nil {
			return nil, fmt.Errorf("%q: %w", text, err)
		}
		return fileSource(rest), nil
	}
	return nil, fmt.Errorf("%q must have the form HOST:PORT, dns://NAME, dnssrv://_SERVICE._PROTO.NAME or file://PATH", text)
}

// parseDNS takes what follows dns://, a name with or without a port.
func parseDNS(rest string) (source, error) {
	s := dnsSource{name: rest, port: DefaultPort}
	if strings.Contains(rest, ":") {
		var err error
		if s.name, s.port, err = Split(rest); err != nil || s.port == 0 {
			return nil, fmt.Errorf("%q must have the form dns://NAME or dns://NAME:PORT, with a port from 1 to 65535", "dns://"+rest)
		}
	}
	if !IsName(s.name) {
		return nil, fmt.Errorf("%q must contain a host name, as in dns://chord.example.com:%d", "dns://"+rest, DefaultPort)
	}
	return s, nil
}

// checkSeed refuses what is no address of a process.
func checkSeed(addr string) error {
	if host, port, err := Split(addr); err != nil {
		return err
	} else if IsUnspecified(host) || port == 0 {
		return fmt.Errorf("%s is not an address that can be reached; give a specific host and port", addr)
	}
	return nil
}

// HasSources reports whether --join has more than addresses. Such a server never creates a ring because it finds no
// other server.
func HasSources(join []string) bool {
	return slices.ContainsFunc(join, func(text string) bool { return strings.Contains(text, schemeMark) })
}

func (s addrSource) resolve(context.Context, *net.Resolver) ([]string, error) {
	return []string{string(s)}, nil
}

func (s dnsSource) resolve(ctx context.Context, r *net.Resolver) ([]string, error) {
	ips, err := r.LookupNetIP(ctx, "ip", s.name)
	var addrs []string
	for _, ip := range ips {
		addrs = append(addrs, netip.AddrPortFrom(ip.Unmap(), uint16(s.port)).String())
	}
	return reachable(addrs, err)
}

func (s srvSource) resolve(ctx context.Context, r *net.Resolver) ([]string, error) {
	_, records, err := r.LookupSRV(ctx, "", "", string(s)) // with an error, those that it could read
	var addrs []string
	for _, srv := range records {
		addrs = append(addrs, net.JoinHostPort(strings.TrimSuffix(srv.Target, "."), strconv.Itoa(int(srv.Port))))
	}
	return reachable(addrs, err)
}

// reachable leaves out of what the DNS has answered that which is no address of a process.
func reachable(addrs []string, err error) ([]string, error) {
	errs := []error{err}
	addrs = slices.DeleteFunc(addrs, func(addr string) bool {
		bad := checkSeed(addr)
		errs = append(errs, bad)
		return bad != nil
	})
	return addrs, errors.Join(errs...)
}

func (s fileSource) resolve(context.Context, *net.Resolver) ([]string, error) {
	path := string(s)
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() || info.Size() > maxSourceBytes { // reading a pipe might never end
		return nil, fmt.Errorf("%s must be a regular file of at most %d bytes", path, maxSourceBytes)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if text, err = plaintext.Decode(text); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	var addrs []string
	var errs []error
	number := 0
	for line := range strings.Lines(string(text)) {
		number++
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		if err := checkSeed(line); err == nil {
			addrs = append(addrs, line)
		} else if len(errs) < maxBadLines {
			errs = append(errs, fmt.Errorf("%s:%d: %w", path, number, err))
		}
	}
	return addrs, errors.Join(errs...)
}

// Seeds are where a server looks for its ring: the values of --join, and the servers that an earlier run knew.
type Seeds struct {
	join       []string
	local      *rpc.Local
	remembered func() []string
	log        zerolog.Logger
	throttle   telemetry.Throttle

	resolver *net.Resolver // nil: the machine's
	slow     sync.Map      // a *slowSource for each source that uses DNS
	cached   atomic.Pointer[[]string]
}

// NewSeeds returns the seeds of the server local. remembered returns the addresses in its data directory.
func NewSeeds(join []string, local *rpc.Local, remembered func() []string, log zerolog.Logger) *Seeds {
	return &Seeds{join: join, local: local, remembered: remembered, log: log}
}

// Cached returns the latest Candidates. It never blocks.
func (s *Seeds) Cached() []string {
	if seeds := s.cached.Load(); seeds != nil {
		return *seeds
	}
	return nil
}

// resolve returns the addresses that a source lists.
func (s *Seeds) resolve(ctx context.Context, from source) ([]string, error) {
	switch from.(type) {
	case dnsSource, srvSource:
		slow, _ := s.slow.LoadOrStore(from, new(slowSource))
		return slow.(*slowSource).resolve(ctx, from, s.resolver)
	}
	return from.resolve(ctx, s.resolver)
}

// Look resolves all of --join, anew each time: names and files change.
func (s *Seeds) Look(ctx context.Context) node.Lookout {
	bounded, cancel := context.WithTimeout(ctx, sourceTimeout)
	defer cancel()
	found, errs := make([][]string, len(s.join)), make([]error, len(s.join))
	var lookups sync.WaitGroup
	for i, text := range s.join {
		lookups.Go(func() {
			var from source
			if from, errs[i] = parseSource(text); errs[i] == nil {
				found[i], errs[i] = s.resolve(bounded, from)
			}
		})
	}
	lookups.Wait()

	var l node.Lookout
	for i, text := range s.join {
		err := errs[i]
		if err == nil && len(found[i]) == 0 {
			err = errNoAddresses
		}
		if err != nil && ctx.Err() == nil {
			s.throttle.Do("source "+text, func() {
				s.log.Warn().Str("source", text).Int("found", len(found[i])).Err(err).Msg("cannot resolve a DNS name or file given in --join; it will be tried again on each attempt to join")
			})
		}
		l.Gaps = l.Gaps || err != nil
		l.Addrs = append(l.Addrs, found[i]...)
	}
	l.Own = slices.Contains(l.Addrs, s.local.Addr)
	l.Addrs = append(l.Addrs, s.remembered()...)
	slices.Sort(l.Addrs)
	l.Addrs = slices.DeleteFunc(slices.Compact(l.Addrs), func(a string) bool { return a == s.local.Addr })
	s.cached.Store(new(slices.Clone(l.Addrs)))
	l.Nobody = nobody(l)
	return l
}

// Candidates returns the addresses where the ring may be found.
func (s *Seeds) Candidates(ctx context.Context) []string { return s.Look(ctx).Addrs }

// nobody says what to do where --join leads to no one else.
func nobody(l node.Lookout) error {
	if l.Own && !l.Gaps {
		return errors.New("--join resolves only to this server; start other servers, or add --bootstrap-expect 1 to create a ring with this server alone")
	}
	return errors.New("--join currently resolves to no other server, and this server will not create a ring by itself; correct --join, or start other servers")
}

var errSlowSource = errors.New("no answer from DNS in time")

// slowSource lets the DNS lookup of a --join source continue after a round has stopped waiting. A later round uses the
// answer, so a server finds its ring even if every lookup takes longer than sourceTimeout.
type slowSource struct {
	mu      sync.Mutex
	pending *sourceLookup // in flight, or finished but not used yet
	last    []string      // the latest answer that a round has used
}

type sourceLookup struct {
	done  chan struct{}
	addrs []string
	err   error
}

// resolve is like from.resolve. If ctx ends first, it returns the previous answer with an error.
func (s *slowSource) resolve(ctx context.Context, from source, r *net.Resolver) ([]string, error) {
	l, last := s.start(from, r)
	select {
	case <-l.done:
	case <-ctx.Done():
		return last, errSlowSource
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pending == l {
		s.pending, s.last = nil, l.addrs
	}
	return l.addrs, l.err
}

func (s *slowSource) start(from source, r *net.Resolver) (_ *sourceLookup, last []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pending == nil {
		l := &sourceLookup{done: make(chan struct{})}
		s.pending = l
		go func() {
			defer close(l.done)
			ctx, cancel := context.WithTimeout(context.Background(), network.LookupTimeout)
			defer cancel()
			l.addrs, l.err = from.resolve(ctx, r)
		}()
	}
	return s.pending, s.last
}
