package address

import (
	"bytes"
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/rs/zerolog"
	"golang.org/x/net/dns/dnsmessage"

	"github.com/chordkv/chord/internal/testutil/dnstest"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/internal/testutil/wait"
	"github.com/chordkv/chord/rpc"
)

func TestParseSource(t *testing.T) {
	for _, test := range []struct {
		text string
		want source // nil: refused
	}{
		{"10.0.0.1:7400", addrSource("10.0.0.1:7400")},
		{"chord.test:7400", addrSource("chord.test:7400")},
		{"dns://chord.test", dnsSource{"chord.test", 7400}},
		{"dns://chord.test.:7410", dnsSource{"chord.test.", 7410}},
		{"dns://chord", dnsSource{"chord", 7400}},
		{"dnssrv://_chord._tcp.chord.test", srvSource("_chord._tcp.chord.test")},
		{"dnssrv://_chord._tcp.default.svc.cluster.local.", srvSource("_chord._tcp.default.svc.cluster.local.")},
		{"file:///etc/chord/members", fileSource("/etc/chord/members")},
		{"file://members.txt", fileSource("members.txt")},
		{"chord.test", nil},
		{"://", nil},
		{"http://chord.test:7400", nil},
		{"DNS://chord.test", nil},
		{"dns://", nil},
		{"dns://:7400", nil},
		{"dns://chord.test:", nil},
		{"dns://chord.test:0", nil},
		{"dns://chord.test:65536", nil},
		{"dns://chord.test:a", nil},
		{"dns://chord..test", nil},
		{"dns://chord.test/members", nil},
		{"dns://" + strings.Repeat("a.", 127) + "a", nil},
		{"dnssrv://", nil},
		{"dnssrv://chord.test", nil},
		{"dnssrv://_chord.chord.test", nil},
		{"dnssrv://_chord._tcp", nil},
		{"dnssrv://_chord._tcp.", nil},
		{"dnssrv://_._tcp.chord.test", nil},
		{"dnssrv://_chord._tcp.chord.test:7400", nil},
		{"file://", nil},
	} {
		got, err := parseSource(test.text)
		switch {
		case test.want == nil && err == nil:
			t.Errorf("%q: got %#v, want an error", test.text, got)
		case test.want == nil && !strings.Contains(err.Error(), test.text):
			t.Errorf("%q: the error does not repeat it: %v", test.text, err)
		case test.want != nil && (err != nil || got != test.want):
			t.Errorf("%q: got %#v, %v, want %#v", test.text, got, err, test.want)
		}
	}
}

// startDNS serves the records on a UDP socket, and returns a resolver that asks there.
func startDNS(t *testing.T, all dnstest.Records) *net.Resolver {
	t.Helper()
	conn, resolver := resolverAt(t)
	var serving sync.WaitGroup
	serving.Go(func() {
		if err := all.Serve(conn); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(func() {
		conn.Close()
		serving.Wait()
	})
	return resolver
}

// resolverAt returns a socket and a resolver that takes what is behind it for its DNS server.
func resolverAt(t *testing.T) (net.PacketConn, *net.Resolver) {
	t.Helper()
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn, &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "udp", conn.LocalAddr().String())
	}}
}

func TestResolveNames(t *testing.T) {
	resolver := startDNS(t, dnstest.Records{
		"chord.test.": {
			&dnsmessage.AResource{A: [4]byte{10, 0, 0, 1}}, &dnsmessage.AResource{A: [4]byte{10, 0, 0, 2}},
			&dnsmessage.AAAAResource{AAAA: [16]byte{0: 0xfd, 15: 1}},
		},
		"wrong.test.":             {&dnsmessage.AResource{}, &dnsmessage.AResource{A: [4]byte{10, 0, 0, 3}}},
		"_chord._tcp.chord.test.": {dnstest.SRV("a.chord.test.", 7400), dnstest.SRV("b.chord.test.", 7410)},
		"_none._tcp.chord.test.":  {dnstest.SRV(".", 0)},
		"_half._tcp.chord.test.":  {dnstest.SRV("a.chord.test.", 7400), dnstest.SRV("b.chord.test.", 0)},
	})
	for _, test := range []struct {
		source string
		want   []string
		err    string // a part of it
	}{
		{source: "dns://chord.test", want: []string{"10.0.0.1:7400", "10.0.0.2:7400", "[fd00::1]:7400"}},
		{source: "dns://chord.test:7410", want: []string{"10.0.0.1:7410", "10.0.0.2:7410", "[fd00::1]:7410"}},
		{source: "dns://gone.test", err: "no such host"},
		{source: "dns://wrong.test", want: []string{"10.0.0.3:7400"}, err: "0.0.0.0:7400 is not an address that can be reached"},
		{source: "dnssrv://_chord._tcp.chord.test", want: []string{"a.chord.test:7400", "b.chord.test:7410"}},
		{source: "dnssrv://_gone._tcp.chord.test", err: "no such host"},
		{source: "dnssrv://_none._tcp.chord.test", err: "is not an address that can be reached"},
		{source: "dnssrv://_half._tcp.chord.test", want: []string{"a.chord.test:7400"}, err: "b.chord.test:0 is not an address that can be reached"},
	} {
		wantResolved(t, resolver, test.source, test.want, test.err)
	}
}

// wantResolved checks what a source leads to, and that the error, if there is to be one, has the text in it.
func wantResolved(t *testing.T, r *net.Resolver, text string, want []string, wantErr string) {
	t.Helper()
	s, err := parseSource(text)
	if err != nil {
		t.Fatal(err)
	}
	got, err := s.resolve(t.Context(), r)
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("%s: got %q, want %q", text, got, want)
	}
	if (err == nil) != (wantErr == "") || err != nil && !strings.Contains(err.Error(), wantErr) {
		t.Errorf("%s: got error %v, want %q", text, err, wantErr)
	}
}

func TestResolveFile(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "members", "# the first three\n10.0.0.1:7400\n\n  [fd00::1]:7400\t\r\n\t# the next\nchord.test:7410")
	write(t, "marked", "\uFEFF10.0.0.1:7400\r\n")
	write(t, "wrong", "10.0.0.1:7400\nchord.test\n#\n0.0.0.0:7400\n10.0.0.2:7400\n")
	write(t, "large", strings.Repeat("#\n", maxSourceBytes))
	for _, test := range []struct {
		source string
		want   []string
		err    []string
	}{
		{source: "file://members", want: []string{"10.0.0.1:7400", "[fd00::1]:7400", "chord.test:7410"}},
		{source: "file://marked", want: []string{"10.0.0.1:7400"}},
		{source: "file://wrong", want: []string{"10.0.0.1:7400", "10.0.0.2:7400"}, err: []string{
			`wrong:2: the address "chord.test" must have the form HOST:PORT`, "wrong:4: 0.0.0.0:7400 is not an address that can be reached",
		}},
		{source: "file://large", err: []string{"must be a regular file"}},
		{source: "file://.", err: []string{"must be a regular file"}},
		{source: "file://gone", err: []string{"no such file"}},
	} {
		for _, part := range append(test.err, "")[:max(1, len(test.err))] {
			wantResolved(t, nil, test.source, test.want, part)
		}
	}
	path, err := filepath.Abs("members")
	if err != nil {
		t.Fatal(err)
	}
	wantResolved(t, nil, "file://"+path, []string{"10.0.0.1:7400", "[fd00::1]:7400", "chord.test:7410"}, "")
}

// searcher returns the seeds of a process, and its log.
func searcher(resolver *net.Resolver, join ...string) (*Seeds, *bytes.Buffer) {
	var log bytes.Buffer
	s := NewSeeds(join, &rpc.Local{Addr: "10.0.0.1:7400"}, func() []string { return nil }, zerolog.New(&log))
	s.resolver = resolver
	return s, &log
}

// Sources are resolved anew in each round. One that fails is complained about and does not keep the others from
// counting; the own address does not count.
func TestLook(t *testing.T) {
	t.Chdir(t.TempDir())
	all := dnstest.Records{"chord.test.": {&dnsmessage.AResource{A: [4]byte{10, 0, 0, 1}}, &dnsmessage.AResource{A: [4]byte{10, 0, 0, 2}}}}
	s, log := searcher(startDNS(t, all), "seed.test:7400", "dns://chord.test", "file://members")
	for _, round := range []struct {
		members string // what the file is changed to; "gone": to nothing
		want    []string
		gaps    bool
	}{
		{"gone", []string{"10.0.0.2:7400", "seed.test:7400"}, true},
		{"", []string{"10.0.0.2:7400", "seed.test:7400"}, true},
		{"10.0.0.3:7400\n", []string{"10.0.0.2:7400", "10.0.0.3:7400", "seed.test:7400"}, false},
		{"10.0.0.1:7400\n10.0.0.4:7400\n", []string{"10.0.0.2:7400", "10.0.0.4:7400", "seed.test:7400"}, false},
		{"10.0.0.2:7400\n10.0.0.5\n", []string{"10.0.0.2:7400", "seed.test:7400"}, true},
	} {
		if round.members != "gone" {
			write(t, "members", round.members)
		}
		if l := s.Look(t.Context()); !slices.Equal(l.Addrs, round.want) || l.Gaps != round.gaps || !l.Own {
			t.Errorf("file %q: got %+v, want %q, the own address, gaps: %v", round.members, l, round.want, round.gaps)
		}
	}
	for _, part := range []string{`"file://members"`, "no such file", "tried again"} {
		if !strings.Contains(log.String(), part) {
			t.Errorf("no %s in the complaint: %s", part, log)
		}
	}
}

// A resolver that never answers delays a round by sourceTimeout, and what the other sources say counts.
//
// It runs in real time, because Go's resolver has global channels, which cannot be shared with a bubble.
func TestResolverHangs(t *testing.T) {
	testtier.FullOnly(t)
	t.Parallel()
	for name, source := range map[string]string{"addresses": "dns://chord.test", "services": "dnssrv://_chord._tcp.chord.test"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			released := make(chan struct{})
			t.Cleanup(func() { close(released) })
			wantOnlySeed(t, source, &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
				<-released // whatever its context says
				return nil, net.ErrClosed
			}})
		})
	}
}

// An answer that arrives after its round has ended serves the next round.
func TestLateAnswerOfASource(t *testing.T) {
	resolver := startDNS(t, dnstest.Records{"_chord._tcp.chord.test.": {dnstest.SRV("a.test.", 7400)}})
	round, end := context.WithCancel(t.Context())
	defer end()
	dial, released := resolver.Dial, make(chan struct{})
	var queries atomic.Int32
	resolver.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if queries.Add(1) > 1 {
			return nil, net.ErrClosed
		}
		end()
		select {
		case <-released:
		case <-ctx.Done():
		}
		return dial(ctx, network, addr)
	}
	s, _ := searcher(resolver, "dnssrv://_chord._tcp.chord.test.")
	s.Look(round)
	close(released)
	wait.For(t, func() error {
		if l := s.Look(t.Context()); !slices.Equal(l.Addrs, []string{"a.test:7400"}) || l.Gaps {
			return errors.New("the late answer was not used")
		}
		return nil
	})
}

// wantOnlySeed looks for a process at a source that does not answer, and at an address.
func wantOnlySeed(t *testing.T, silent string, resolver *net.Resolver) {
	t.Helper()
	s, log := searcher(resolver, "10.0.0.2:7400", silent)
	if l := s.Look(t.Context()); !slices.Equal(l.Addrs, []string{"10.0.0.2:7400"}) || !l.Gaps {
		t.Errorf("got %+v, want the seed that needs no resolver", l)
	}
	if !strings.Contains(log.String(), silent) {
		t.Errorf("no complaint about %s: %s", silent, log)
	}
}

func write(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
