package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// pageBlock matches a block of docs/replace-redis.md that has one of these marks:
//
//	run: MACHINE...       commands for those machines
//	run: master           commands for the machine whose address was printed before the first such block
//	run: alternative      Celery's settings for HAProxy, which the test tries last
//	output                a line that the previous commands print
//	output: eventually    the same, but the commands may have to be repeated
var pageBlock = regexp.MustCompile("(?ms)^<!-- (run|output):? ?([a-z ]*) -->\n```\\w+\n(.*?)^```$")

// usesTLS checks that Celery's settings encrypt the connections of both the broker and the result backend.
const usesTLS = `python3 -c '
import ssl, tasks
for client in tasks.app.connection().default_channel.client, tasks.app.backend.client:
    assert isinstance(client.connection_pool.get_connection("ping")._sock, ssl.SSLSocket), client
'`

// TestReplaceRedisPage pastes the commands of docs/replace-redis.md into five machines, up to the results of Celery
// tasks and back to a Redis. The machines have no init system, SSH or package mirror, so testdata/machine has
// stand-ins for systemctl, scp and apt. The package's programs are already in place; scripts/package-test.sh tests how
// the package is built and installed.
func TestReplaceRedisPage(t *testing.T) {
	fullTier(t)
	if os.Geteuid() != 0 {
		t.Skip("only root can make machines")
	}
	for _, program := range []string{"/usr/bin/celery", "/usr/bin/curl", "/usr/bin/redis-server", "/usr/sbin/haproxy"} {
		if _, err := os.Stat(program); err != nil {
			t.Skipf("%s is not installed", program)
		}
	}
	page, err := os.ReadFile("../../docs/replace-redis.md")
	if err != nil {
		t.Fatal(err)
	}
	names := []string{"one", "two", "three", "app", "old"} // in the order of their addresses
	h, shared := newHosts(t, len(names)), t.TempDir()
	network := strings.TrimSuffix(h.addr(0), "1")
	terminals := make(map[string]*loginShell)
	for i, name := range names {
		terminals[name] = newLoginShell(h.newMachine(i, name, shared), h.addr(i), shared)
	}
	deploy, err := filepath.Abs("../../deploy")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names[:3] {
		terminals[name].paste(fmt.Sprintf("install -D -t /etc/systemd/system %q/systemd/chordd.service", deploy))
	}
	terminals["app"].paste(fmt.Sprintf(`mkdir -p chord/dist; touch chord/dist/chord_0_all.deb; cp -r %q chord
		sed -i 's/10\.0\.0\./%s/' chord/deploy/haproxy/haproxy.cfg`, deploy, network))
	terminals["old"].paste(`install -d -o redis -g redis /var/lib/redis
		printf 'dir /var/lib/redis\nprotected-mode no\nrepl-diskless-sync-delay 0\n' >/etc/redis/redis.conf
		systemctl start redis-server
		redis-cli -n 2 rpush moved a b`)

	var printed, alternative string
	var again func() string // repeats the latest commands
	ran := 0
	for _, block := range pageBlock.FindAllStringSubmatch(string(page), -1) {
		switch kind, detail, text := block[1], block[2], block[3]; {
		case detail == "alternative":
			alternative = text
		case detail == "eventually":
			eventually(t, time.Minute, text, func() error {
				if showsLine(printed, text) {
					return nil
				}
				printed = again()
				return errors.New(printed)
			})
		case kind == "output":
			if !showsLine(printed, text) {
				t.Fatalf("the page shows %q, but the commands printed:\n%s", text, printed)
			}
		default:
			if detail == "master" && terminals[detail] == nil {
				i := slices.IndexFunc(names, func(name string) bool { return showsLine(printed, terminals[name].addr) })
				if i < 0 {
					t.Fatalf("the page has not shown the master:\n%s", printed)
				}
				terminals[detail] = terminals[names[i]]
			}
			for name := range strings.FieldsSeq(detail) {
				s := terminals[name]
				again = func() string {
					return s.paste(strings.NewReplacer("own=10.0.0.1", "own="+s.addr, "10.0.0.", network).Replace(text))
				}
				printed = again()
				ran++
			}
		}
	}
	if ran < 15 {
		t.Fatalf("only %d blocks of the page are marked", ran)
	}

	terminals["app"].paste(usesTLS)
	terminals["app"].paste(alternative + `python3 -c 'import tasks; assert tasks.app.conf.broker_url.startswith("redis:") and tasks.add.delay(1, 1).get() == 2'`)

	// The old data is in the ring, and has survived the way back.
	terminals["app"].paste(`test "$(redis-cli -u redis://default:$REDIS_PASSWORD@127.0.0.1:6479/2 lindex moved 1)" = b`)
	terminals["old"].paste(`test "$(redis-cli -n 2 lindex moved 1)" = b`)
	// Nobody gets in without a password, or without root.
	for _, tt := range []struct{ machine, command, want string }{
		{"app", "redis-cli -h " + h.addr(1) + " -p 6479 get hello", "NOAUTH"},
		{"two", "setpriv --reuid=nobody chord status", "Cannot read the ring secret: open /etc/chord/secret: permission denied. Run this command with sudo."},
		{"two", "setpriv --reuid=nobody chordd token", "with sudo"},
		{"two", "chmod 600 /etc/chord/chordd.yaml; setpriv --reuid=nobody chord status", "open /etc/chord/chordd.yaml: permission denied. Run this command with sudo."},
		{"three", "systemctl stop chordd; chord status", `Check it with "systemctl status chordd"`},
	} {
		if got := terminals[tt.machine].paste(tt.command + " || true"); !strings.Contains(strings.Join(strings.Fields(got), " "), tt.want) {
			t.Errorf("%s: got %q, want %q", tt.command, got, tt.want)
		}
	}
}

// showsLine reports whether the output has a line that begins with the words of want.
func showsLine(output, want string) bool {
	return regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(strings.TrimSpace(want)) + `( |$)`).MatchString(output)
}

// loginShell is a user's terminal on a machine. It keeps exported variables and background jobs between commands.
type loginShell struct {
	*machine
	addr string
}

// newLoginShell gives the machine a home directory, which scp finds in the shared directory under its address.
func newLoginShell(m *machine, addr, shared string) *loginShell {
	m.t.Helper()
	out, err := exec.Command("bash", "-euc", `mkdir "$0/lib/home"; touch "$0/lib/home/.exported"; ln -s "$0/lib/home" "$1"
		install -m 755 testdata/machine/* "$0/sbin"; cp /var/lib/dpkg/status "$0/lib/packages"`, m.root, filepath.Join(shared, addr)).CombinedOutput()
	if err != nil {
		m.t.Fatalf("prepare a home directory: %v\n%s", err, out)
	}
	m.t.Cleanup(func() {
		if m.t.Failed() {
			logs, _ := exec.Command("sh", "-c", `cd "$0" && tail -n 20 *.log`, filepath.Join(m.root, "lib/home")).Output() // there may be none
			m.t.Logf("logs on %s:\n%s", m.name, logs)
		}
	})
	return &loginShell{m, addr}
}

// paste runs commands, which must succeed, and returns their output. What they leave running ends with the test.
func (s *loginShell) paste(commands string) string {
	s.t.Helper()
	out, err := os.CreateTemp(s.root, "output") // background jobs would keep a pipe open
	if err != nil {
		s.t.Fatal(err)
	}
	defer out.Close()
	ctx, cancel := context.WithTimeout(s.t.Context(), patience(time.Minute))
	defer cancel()
	script := "export HOME=/var/lib/home USER=root; cd; . ./.exported\n" + commands + "\nexport -p >.exported"
	command := slices.Concat(s.asRoot, []string{"bash", "-euo", "pipefail", "-c", script})
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Env = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "LANG=C.UTF-8"}
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = out, out, &syscall.SysProcAttr{Setpgid: true}
	start := time.Now()
	if err := cmd.Start(); err != nil {
		s.t.Fatal(err)
	}
	failure := cmd.Wait()
	if group := -cmd.Process.Pid; syscall.Kill(group, 0) == nil {
		s.t.Cleanup(func() { _ = syscall.Kill(group, syscall.SIGKILL) }) // fails if the jobs have ended
	}
	printed, err := os.ReadFile(out.Name())
	if err != nil || failure != nil {
		s.t.Fatalf("%s: %v, %v\n%s\n%s", s.name, failure, err, commands, printed)
	}
	first, _, _ := strings.Cut(commands, "\n")
	s.t.Logf("%s, %.1f s: %s\n%s", s.name, time.Since(start).Seconds(), first, printed)
	return string(printed)
}
