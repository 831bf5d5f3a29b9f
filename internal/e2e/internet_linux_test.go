package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// The link of each site, in both directions.
const (
	siteBitsPerSecond = 20e6
	siteRoundTrip     = 40 * time.Millisecond  // between any two sites
	siteQueue         = 100 * time.Millisecond // a packet that would wait longer for the rate is dropped
)

// internet connects sites, which are network namespaces with a public address each. This process carries their packets,
// because many kernels lack netem. The sites have no route to the machine.
type internet struct {
	t      *testing.T
	prefix string // of the names of the namespaces
	sites  []string
}

// sitePacket is an IPv4 packet, and the time at which it reaches the end of its link.
type sitePacket struct {
	data []byte
	due  time.Time
}

// siteLink is one direction of a site's link.
type siteLink struct {
	delay  time.Duration
	flying chan sitePacket

	mu   sync.Mutex
	idle time.Time // when the queue will be empty
}

// newSiteLink returns a link that passes its packets to deliver, in order, until the test ends.
func newSiteLink(t *testing.T, delay time.Duration, deliver func(sitePacket)) *siteLink {
	l := &siteLink{delay: delay, flying: make(chan sitePacket, 1<<14)}
	go func() {
		for {
			select {
			case p := <-l.flying:
				time.Sleep(time.Until(p.due))
				deliver(p)
			case <-t.Context().Done():
				return
			}
		}
	}()
	return l
}

func (l *siteLink) send(p sitePacket) {
	l.mu.Lock()
	defer l.mu.Unlock()
	wait := max(0, l.idle.Sub(p.due))
	if wait > siteQueue || len(l.flying) == cap(l.flying) {
		return
	}
	l.idle = p.due.Add(wait + time.Duration(float64(len(p.data))*8/siteBitsPerSecond*float64(time.Second)))
	l.flying <- sitePacket{p.data, l.idle.Add(l.delay)}
}

func siteAddr(i int) string { return fmt.Sprint("198.51.100.", i+1) }

// newInternet skips the test unless it runs as root. As root, a missing tool is a failure.
func newInternet(t *testing.T, sites int) *internet {
	if os.Geteuid() != 0 {
		t.Skip("network namespaces need root")
	}
	n := &internet{t: t, prefix: fmt.Sprintf("chord-%d-%d-", os.Getpid(), switches.Add(1))}
	devices, downlinks := make([]*os.File, sites), make([]*siteLink, sites)
	for i := range sites {
		n.sites = append(n.sites, n.namespace(fmt.Sprint("site", i)))
		n.must(inNamespace(n.sites[i], func() (err error) {
			devices[i], err = openTUN("eth0")
			return err
		}))
		t.Cleanup(func() { devices[i].Close() })
		n.ip(n.sites[i], "link set eth0 mtu 1500 txqueuelen 20000 up", "addr add "+siteAddr(i)+"/24 dev eth0", "route add default dev eth0")
		downlinks[i] = newSiteLink(t, 0, func(p sitePacket) { _, _ = devices[i].Write(p.data) }) // a failure is a lost packet
	}
	for _, device := range devices {
		uplink := newSiteLink(t, siteRoundTrip/2, func(p sitePacket) {
			if to := p.data[16:20]; string(to[:3]) == "\xc6\x33\x64" && to[3] >= 1 && int(to[3]) <= sites { // see siteAddr
				downlinks[to[3]-1].send(p)
			}
		})
		go func() {
			for {
				data := make([]byte, 1500)
				size, err := device.Read(data)
				if err != nil { // The test has ended.
					return
				}
				if size >= 20 && data[0]>>4 == 4 {
					uplink.send(sitePacket{data[:size], time.Now()})
				}
			}
		}()
	}
	return n
}

func openTUN(name string) (*os.File, error) {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return nil, err
	}
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open /dev/net/tun: %w", err)
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("create a TUN device: %w", err)
	}
	return os.NewFile(uintptr(fd), name), nil
}

func (n *internet) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

// namespace creates a machine without a network, and returns the name of its namespace.
func (n *internet) namespace(name string) string {
	name = n.prefix + name
	n.must(ip(nil, "netns", "add", name))
	n.t.Cleanup(func() { _ = ip(nil, "netns", "delete", name) })
	if deadline, ok := n.t.Deadline(); ok { // A test that times out runs no cleanup.
		timer := time.AfterFunc(time.Until(deadline)-3*time.Second, func() { destroyNamespace(name) })
		n.t.Cleanup(func() { timer.Stop() })
	}
	n.ip(name, "link set lo up")
	return name
}

// destroyNamespace kills the programs that the test has started in a namespace, and deletes it. Nobody is left to handle
// its errors.
func destroyNamespace(name string) {
	pids, _ := exec.Command(ipProgram(), "netns", "pids", name).Output()
	for field := range strings.FieldsSeq(string(pids)) {
		if pid, _ := strconv.Atoi(field); pid > 0 && pid != os.Getpid() {
			_ = unix.Kill(pid, unix.SIGKILL)
		}
	}
	_ = ip(nil, "netns", "delete", name)
}

func (n *internet) ip(namespace string, commands ...string) {
	n.t.Helper()
	n.must(ip(commands, "-n", namespace))
}

// filter replaces the packet filter of a namespace.
func (n *internet) filter(namespace, rules string) {
	n.t.Helper()
	nft := exec.Command(ipProgram(), "netns", "exec", namespace, "nft", "-f", "-")
	nft.Stdin = strings.NewReader("flush ruleset\n" + rules + "\n")
	if out, err := nft.CombinedOutput(); err != nil {
		n.t.Fatalf("nft: %v: %s", err, out)
	}
}

// silenceRules make a machine drop all packets, as one does that is asleep or has no power.
const silenceRules = `table ip silence {
	chain in { type filter hook input priority 0; iifname "eth0" drop; }
	chain out { type filter hook output priority 0; oifname "eth0" drop; }
}`

// makeHome turns a site into a home router. All homes use the network 192.168.1.0/24.
func (n *internet) makeHome(site int) {
	router := n.sites[site]
	n.ip(router, "link add name home up type bridge", "addr add 192.168.1.1/24 dev home")
	n.must(inNamespace(router, func() error { return os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0) }))
	n.filter(router, natRules)
}

// plug connects a machine to a home, where it gets the address 192.168.1.host.
func (n *internet) plug(namespace string, site, host int) {
	n.ip(n.sites[site], fmt.Sprintf("link add name port%d up master home type veth peer name eth0 netns %s", host, namespace))
	n.ip(namespace, fmt.Sprintf("addr add 192.168.1.%d/24 dev eth0", host), "link set eth0 up", "route add default via 192.168.1.1")
}

func (n *internet) unplug(namespace string) { n.ip(namespace, "link delete eth0") }
