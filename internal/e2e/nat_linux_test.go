package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"
)

// natRules make a host a home router with random source ports, which forwards no port.
const natRules = `table ip home {
	chain out { type nat hook postrouting priority 100; oifname "eth0" masquerade fully-random; }
	chain in { type filter hook input priority 0; iifname "eth0" drop; }
}`

// friend is a machine on which somebody types the commands of docs/peer-to-peer.md.
type friend struct {
	t               *testing.T
	namespace, home string
	token           string
	faults          string   // the file of faults; see faulty
	screen          *os.File // the server's standard output; may be nil
	server          *exec.Cmd
}

func newFriend(t *testing.T, namespace string) *friend {
	return &friend{t: t, namespace: namespace, home: t.TempDir()}
}

// behindRouter returns a machine with the address 192.168.1.10, whose router is host i.
func (h *hosts) behindRouter(i int) *friend {
	router, f := h.namespaces()[i], newFriend(h.t, h.name(fmt.Sprint("home", i)))
	must := func(err error) {
		if err != nil {
			h.t.Fatal(err)
		}
	}
	must(ip(nil, "netns", "add", f.namespace))
	h.t.Cleanup(func() { _ = ip(nil, "netns", "delete", f.namespace) })
	must(ip([]string{"link add name home up type veth peer name eth0 netns " + f.namespace, "addr add 192.168.1.1/24 dev home"}, "-n", router))
	must(ip([]string{"addr add 192.168.1.10/24 dev eth0", "link set lo up", "link set eth0 up", "route add default via 192.168.1.1"}, "-n", f.namespace))
	must(h.on(i, func() error { return os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0) }))
	nft := exec.Command(ipProgram(), "netns", "exec", router, "nft", "-f", "-")
	nft.Stdin = strings.NewReader(natRules)
	if out, err := nft.CombinedOutput(); err != nil {
		h.t.Skipf("NAT is not available here: %v: %s", err, out)
	}
	return f
}

func (f *friend) command(ctx context.Context, program string, args ...string) *exec.Cmd {
	if !filepath.IsAbs(program) {
		program = filepath.Join(binDir, program)
	}
	cmd := exec.CommandContext(ctx, ipProgram(), append([]string{"netns", "exec", f.namespace, program}, args...)...)
	cmd.Dir, cmd.Env = f.home, append(environment(), "HOME="+f.home, "XDG_CONFIG_HOME=")
	return cmd
}

func (f *friend) start(program string, args ...string) {
	log, err := os.OpenFile(filepath.Join(f.home, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		f.t.Fatal(err)
	}
	defer log.Close()
	server := f.command(f.t.Context(), program, args...)
	if f.screen != nil {
		server.Stdout = f.screen
	}
	server.Env = append(server.Env, "FAULTS_OF_CHORDD="+f.faults)
	if server.Stderr = log; f.token != "" {
		server.Env = append(server.Env, "CHORDD_TOKEN="+f.token)
	}
	if err := server.Start(); err != nil {
		f.t.Fatal(err)
	}
	f.server = server
	f.t.Cleanup(func() { _ = server.Wait() }) // the end of the test kills it
}

func (f *friend) stop() {
	if err := f.server.Process.Signal(syscall.SIGINT); err != nil {
		f.t.Fatal(err)
	}
	if err := f.server.Wait(); err != nil {
		f.t.Fatalf("%v\n%s", err, f.log())
	}
}

func (f *friend) log() string {
	text, _ := os.ReadFile(filepath.Join(f.home, "log")) // the caller reports what is missing
	return string(text)
}

func (f *friend) awaitLog(want string) {
	f.t.Helper()
	eventually(f.t, time.Minute, want, func() error {
		if log := f.log(); !strings.Contains(log, want) {
			return fmt.Errorf("the log has:\n%s", log)
		}
		return nil
	})
}

// await repeats a command until its output matches a pattern, and returns the match.
func (f *friend) await(pattern, command string) (match string) {
	f.t.Helper()
	words := strings.Fields(command)
	eventually(f.t, 90*time.Second, command, func() error {
		out, err := f.command(f.t.Context(), words[0], words[1:]...).CombinedOutput()
		if match = regexp.MustCompile(pattern).FindString(string(out)); match == "" {
			return fmt.Errorf("%v, want %s in:\n%s\n%s", err, pattern, out, f.log())
		}
		return nil
	})
	return match
}

// TestPeersBehindNAT lets two homes with the same private address join through one reachable peer, once the ring's
// other peer has been upgraded.
func TestPeersBehindNAT(t *testing.T) {
	fullTier(t)
	older := chorddOf(t, secondOfFormat9) // the last release that admits no guests
	h := newHosts(t, 4)
	first, second := newFriend(t, h.namespaces()[0]), newFriend(t, h.namespaces()[1])
	homes, join := []*friend{h.behindRouter(2), h.behindRouter(3)}, []string{"--join", h.addr(0) + ":7400"}
	first.start("chordd", "--peer-to-peer", "--listen", ":7400")
	first.await("acknowledged", "chord put hello world")
	out, err := first.command(t.Context(), "chordd", "token").Output()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range append(homes, second) {
		f.token = strings.TrimSpace(string(out))
	}
	second.start(older, join...)
	first.await("acknowledged by 2", "chord put hello world")

	homes[0].start("chordd", join...)
	homes[0].awaitLog(h.addr(1) + ":7400 runs an older release")
	second.stop()
	second.start("chordd", join...)
	homes[0].await("^world", "chord get hello")
	homes[1].start("chordd", join...)
	homes[1].await("acknowledged by 4", "chord put hello again --consistency all")
	homes[0].await("^hello", "chord keys")
	first.await("2 peers are reached through relays", "chord doctor")

	second.stop()
	second.start(older, join...)
	second.awaitLog("the ring has peers behind NAT")
	homes[0].await("is the only relay of 2 peers", "chord doctor")

	// Doctor's commands name a guest by its address.
	guest := first.await(`[0-9a-f]+\.guest\.invalid:7400`, "chord ring")
	for _, f := range append(homes, first) {
		f.await(`"addr": ?"`+guest, "chord status -o json --server "+guest)
		f.await("^again", "chord get hello --server "+guest)
	}

	first.stop()
	first.awaitLog("only relay of 2 others")
	homes[0].await("has no relay", "chord doctor")
	homes[0].await("^again", "chord get hello --consistency one")
	first.start("chordd", "--peer-to-peer", "--listen", ":7400")
	homes[0].await("acknowledged by 3", "chord put hello back --consistency all")
	homes[1].stop()
	homes[1].start("chordd", join...)
	homes[1].await("^back", "chord get hello")
}
