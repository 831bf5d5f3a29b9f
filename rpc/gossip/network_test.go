package gossip

import (
	"fmt"
	globalrand "math/rand"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/testutil/raced"
)

// latency is the one-way delay of a memNetwork.
const latency = 5 * time.Millisecond

// memNetwork carries and counts the messages of members in a bubble, where real sockets would stop virtual time.
type memNetwork struct {
	sent   tally
	random *rand.Rand // for the goroutine of the test only

	mu     sync.Mutex
	number int
	ports  map[string]*port // by address
}

// port is a member's transport on a memNetwork.
type port struct {
	*Listener  // without sockets
	memNetwork *memNetwork
	addr       string
}

var _ memberlist.NodeAwareTransport = (*port)(nil)

var (
	virtual bool                  // whether a bubble is running; bubbles never run in parallel
	seeds   = map[string]uint64{} // latest seed of each running test
)

// inMemory runs a test in virtual time on a memNetwork. pace is the slowest pace of its members: at the end it waits
// for the probes that memberlist still has in flight.
func inMemory(t *testing.T, pace time.Duration, test func(t *testing.T, a *memNetwork)) {
	virtual = true
	defer func() { virtual = false }()
	seeds[t.Name()]++ // a test that runs several bubbles needs independent samples
	seed := seeds[t.Name()]
	if seed == 1 {
		t.Cleanup(func() { delete(seeds, t.Name()) })
	}
	globalrand.Seed(int64(seed)) //lint:ignore SA1019 memberlist uses the global generator
	random := rand.New(rand.NewPCG(seed, 0))
	raced.Bubble(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(10 * pace) })
		test(t, &memNetwork{ports: map[string]*port{}, random: random})
	})
}

// begin starts a member on the network.
func (a *memNetwork) begin(t *testing.T, self Member, change ...func(*Config)) *peer {
	t.Helper()
	p := a.open()
	return beginOn(t, p.Listener, p, p.addr, self, zerolog.WarnLevel, change...)
}

// paced is the Config of a member of the tests' cluster at a pace.
func paced(pace time.Duration) func(*Config) {
	return func(c *Config) {
		self, advertise, cluster := c.Self, c.Advertise, c.Cluster
		*c = PacedConfig(pace)
		c.Self, c.Advertise, c.Cluster = self, advertise, cluster
	}
}

func (a *memNetwork) open() *port {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.number++
	p := &port{
		Listener:   &Listener{packets: make(chan *memberlist.Packet), streams: make(chan net.Conn), stop: make(chan struct{})},
		memNetwork: a, addr: fmt.Sprintf("10.1.%d.%d:7401", a.number/250, 1+a.number%250),
	}
	a.ports[p.addr] = p
	return p
}

// inject sends a packet from an address that belongs to no member.
func (a *memNetwork) inject(to, packet string) {
	_, _ = (&port{memNetwork: a, addr: "10.2.0.1:7401"}).WriteToAddress([]byte(packet), memberlist.Address{Addr: to}) // never fails
}

func (a *memNetwork) find(addr string) *port {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.ports[addr]
}

// Shutdown implements memberlist.Transport.
func (p *port) Shutdown() error {
	p.memNetwork.mu.Lock()
	defer p.memNetwork.mu.Unlock()
	if p.memNetwork.ports[p.addr] == p {
		delete(p.memNetwork.ports, p.addr)
		close(p.stop)
	}
	return nil
}

// WriteToAddress implements memberlist.NodeAwareTransport. What is sent to nobody vanishes.
func (p *port) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	p.memNetwork.sent.packet(b)
	b = slices.Clone(b)
	time.AfterFunc(latency, func() {
		to := p.memNetwork.find(a.Addr)
		if to == nil {
			return
		}
		packet, label, err := memberlist.RemoveLabelHeaderFromPacket(b)
		if m := to.member.Load(); err != nil || m == nil || label != m.label {
			return
		}
		from, err := net.ResolveUDPAddr("udp", p.addr)
		if err != nil {
			panic(err)
		}
		select {
		case to.packets <- &memberlist.Packet{Buf: packet, From: from, Timestamp: time.Now()}:
		case <-to.stop:
		}
	})
	return time.Now(), nil
}

// DialAddressTimeout implements memberlist.NodeAwareTransport.
func (p *port) DialAddressTimeout(a memberlist.Address, _ time.Duration) (net.Conn, error) {
	time.Sleep(latency)
	to := p.memNetwork.find(a.Addr)
	if to == nil {
		return nil, fmt.Errorf("dial %s: %w", a.Addr, os.ErrNotExist)
	}
	here, far := net.Pipe()
	there := counted{far, &p.memNetwork.sent}
	go func() {
		stream, _, err := memberlist.RemoveLabelHeaderFromStream(there)
		if err != nil {
			_ = there.Close()
			return
		}
		select {
		case to.streams <- stream:
		case <-to.stop:
			_ = there.Close()
		}
	}()
	return counted{here, &p.memNetwork.sent}, nil
}

// counted is a stream that counts what is sent on it.
type counted struct {
	net.Conn
	sent *tally
}

// Write implements net.Conn.
func (c counted) Write(b []byte) (int, error) {
	c.sent.stream(b)
	return c.Conn.Write(b)
}
