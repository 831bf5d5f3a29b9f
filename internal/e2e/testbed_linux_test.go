package e2e

import (
	"fmt"
	"net"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// testbed is a ring with one server on each host, and a switch that can drop chosen packets. One more host has no
// server, and is for clients that use the whole ring.
type testbed struct {
	*hosts
	ring []*chordd
}

// ringSpec describes the ring of a testbed. Settings that it does not name have their defaults.
type ringSpec struct {
	servers   int
	encrypted bool
	program   string // empty: the chordd under test
	args      []string
}

// startTestbed starts a ring and waits until it has settled. It skips the test on a machine that cannot filter packets.
func startTestbed(t *testing.T, spec ringSpec) *testbed {
	t.Helper()
	b := &testbed{hosts: newHosts(t, spec.servers+1)}
	if err := b.nft(nil); err != nil {
		t.Skipf("cannot filter packets: %v", err)
	}
	var addrs []string
	for i := range spec.servers {
		d := b.newChordd(i)
		d.program, d.resp, d.admin = spec.program, b.addr(i)+":6379", "127.0.0.1:7402"
		b.ring, addrs = append(b.ring, d), append(addrs, d.listen)
	}
	if spec.encrypted {
		encrypt(t, b.ring)
	}
	for _, d := range b.ring {
		d.args = slices.Concat(d.args, spec.args, []string{
			"--resp", d.resp, "--join", strings.Join(addrs, ","), "--bootstrap-expect", fmt.Sprint(spec.servers),
		})
		d.start()
	}
	waitRecovered(t, b.ring)
	waitForSingleShard(t, b.ring) // commands run at the owner from now on
	return b
}

// nft replaces the rules of the switch in one atomic step. The switch silently drops each packet that matches a rule.
func (b *testbed) nft(rules []string) error {
	script := "flush ruleset\ntable bridge faults {\nchain forward {\ntype filter hook forward priority 0\n"
	for _, rule := range rules {
		script += rule + " drop\n"
	}
	cmd := exec.Command(ipProgram(), "netns", "exec", b.name("switch"), "nft", "-f", "-")
	cmd.Stdin = strings.NewReader(script + "}\n}\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", cmd, err, strings.TrimSpace(string(out)))
	}
	return nil
}

// drop is nft for rules that must apply. Without rules, it repairs the network.
func (b *testbed) drop(rules ...string) {
	b.t.Helper()
	if err := b.nft(rules); err != nil {
		b.t.Fatal(err)
	}
}

// packets is a rule that matches every packet from some servers to others.
func packets(from, to []*chordd) string { return "ip saddr " + ipSet(from) + " ip daddr " + ipSet(to) }

// calls is a rule that matches the RPCs and gossip from some servers to others, but not their responses to RPCs.
func calls(from, to []*chordd) string { return packets(from, to) + " th dport { 7400, 7401 }" }

func ipSet(servers []*chordd) string {
	var ips []string
	for _, d := range servers {
		ip, _, _ := net.SplitHostPort(d.listen) // the address is well-formed
		ips = append(ips, ip)
	}
	return "{ " + strings.Join(ips, ", ") + " }"
}

// A fault happens to the first server of a ring, or between the ring's first and last servers.
type fault struct {
	name   string
	victim condition
	begin  func(b *testbed, ring []*chordd)
}

// condition is the state of the first server during a fault. All other servers can serve every key.
type condition int

const (
	serving     condition = iota // it reaches a majority, directly or through one other server
	unreachable                  // it runs and its clients reach it, but it has no two-way link to another server
	hanging
	stopped
)

var (
	faultKill    = fault{"kill -9", stopped, func(_ *testbed, ring []*chordd) { ring[0].kill() }}
	faultSIGTERM = fault{"SIGTERM", stopped, func(_ *testbed, ring []*chordd) { ring[0].terminate(30 * time.Second) }}
	faultHang    = fault{"hang", hanging, func(_ *testbed, ring []*chordd) { ring[0].signal(syscall.SIGSTOP) }}

	// Unlike after a kill, the machine does not reset the server's connections.
	faultPowerLoss = fault{"power loss", stopped, func(b *testbed, ring []*chordd) {
		b.drop("ip saddr "+ipSet(ring[:1]), "ip daddr "+ipSet(ring[:1]))
		ring[0].kill()
	}}
	faultIsolation = fault{"isolation", unreachable, func(b *testbed, ring []*chordd) {
		b.drop(packets(ring[:1], ring[1:]), packets(ring[1:], ring[:1]))
	}}
	faultMute = fault{"mute server", unreachable, func(b *testbed, ring []*chordd) { b.drop(calls(ring[:1], ring[1:])) }}
	faultDeaf = fault{"deaf server", unreachable, func(b *testbed, ring []*chordd) { b.drop(calls(ring[1:], ring[:1])) }}

	faultCutLink = fault{"cut link", serving, func(b *testbed, ring []*chordd) {
		first, last := ring[:1], ring[len(ring)-1:]
		b.drop(packets(first, last), packets(last, first))
	}}
	faultOneWayPackets = fault{"one-way packet loss", serving, func(b *testbed, ring []*chordd) {
		b.drop(packets(ring[:1], ring[len(ring)-1:]))
	}}
	faultOneWayCalls = fault{"one-way firewall", serving, func(b *testbed, ring []*chordd) {
		b.drop(calls(ring[:1], ring[len(ring)-1:]))
	}}
	// Only the server in the middle reaches both halves of the ring.
	faultBridge = fault{"bridge partition", serving, func(b *testbed, ring []*chordd) {
		left, right := ring[:len(ring)/2], ring[len(ring)/2+1:]
		b.drop(packets(left, right), packets(right, left))
	}}
)

// healthy returns the servers that can serve during the fault.
func (f fault) healthy(ring []*chordd) []*chordd {
	if f.victim == serving {
		return ring
	}
	return ring[1:]
}

// end repairs the fault. It may be called more than once.
func (f fault) end(b *testbed, ring []*chordd) {
	b.drop()
	switch {
	case f.victim == hanging:
		ring[0].signal(syscall.SIGCONT)
	case f.victim == stopped && !ring[0].running():
		ring[0].start()
	}
}

// rotated returns the ring in an order that begins with server i, so that a fault happens to that server.
func (b *testbed) rotated(i int) []*chordd {
	i %= len(b.ring)
	return slices.Concat(b.ring[i:], b.ring[:i])
}
