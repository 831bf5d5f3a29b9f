package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// machine is a host with its own files where the package has some, and a user "chord" as that makes him.
type machine struct {
	*chordd
	root   string   // folder with its files
	asRoot []string // command that runs its arguments there
}

// asMachine has what follows it run in the files of a machine. Its arguments are the name of that, its folder, and the
// one that all machines see.
const asMachine = `hostname "$0" && mount --bind "$1/lib" /var/lib && mount --bind "$1/etc" /etc && mount --bind "$1/sbin" /usr/local/sbin &&
	mount --bind "$2" /mnt && cd /var/lib && unset CHORDD_CONFIG && export HOME=/var/lib PATH=/usr/local/sbin:$PATH && shift 2 && exec "$@"`

// newMachine prepares a host as one on which the package was installed.
func (h *hosts) newMachine(i int, name, shared string) *machine {
	h.t.Helper()
	m := &machine{chordd: newChordd(h.t, name), root: h.t.TempDir()}
	out, err := exec.Command("bash", "-euc", `cd "$0"; mkdir lib sbin; cp -a /etc etc; mkdir -p etc/chord etc/cron.d
		sed -i /^chord:/d etc/passwd etc/group
		echo chord:x:7400:7400::/var/lib/chord:/bin/false >>etc/passwd; echo chord:x:7400: >>etc/group
		install -d -m 700 -o 7400 -g 7400 lib/chord; chmod 755 lib sbin etc
		printf '#!/bin/sh\nexec "$@"\n' >sbin/sudo; echo '#!/bin/sh' >sbin/systemctl
		cp "$1"/* sbin; chmod 755 sbin/*`, m.root, binDir).CombinedOutput()
	if err != nil {
		h.t.Fatalf("prepare a machine: %v\n%s", err, out)
	}
	m.asRoot = []string{ipProgram(), "netns", "exec", h.namespaces()[i], "unshare", "--uts", "--mount", "bash", "-c", asMachine, name, m.root, shared}
	m.listen, m.admin, m.data, m.program = h.addr(i)+":7400", "127.0.0.1:7402", "/var/lib/chord", "/usr/local/sbin/chordd"
	m.within = slices.Concat(m.asRoot, []string{"setpriv", "--reuid=chord", "--regid=chord", "--clear-groups"})
	return m
}

// run runs lines in a shell, as somebody who types them there, and returns what they print.
func (m *machine) run(lines string) string {
	m.t.Helper()
	command := slices.Concat(m.asRoot, []string{"bash", "-euo", "pipefail", "-c", lines})
	cmd := exec.CommandContext(m.t.Context(), command[0], command[1:]...)
	cmd.Env = environment()
	out, err := cmd.Output()
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		m.t.Fatalf("%s: %v\n%s\n%s%s", m.name, err, lines, out, exit.Stderr)
	} else if err != nil {
		m.t.Fatal(err)
	}
	return string(out)
}

// TestBackupsPage plays the backups of docs/server-backups.md through, with the commands that are there: three machines are
// backed up while clients write, and lost, and the ring comes back on three others, for the clients that it had.
func TestBackupsPage(t *testing.T) {
	fullTier(t)
	if os.Geteuid() != 0 {
		t.Skip("only root can make machines")
	}
	page, err := os.ReadFile("../../docs/server-backups.md")
	if err != nil {
		t.Fatal(err)
	}
	commands := make(map[string]string)
	for _, m := range regexp.MustCompile("(?s)<!-- run: (\\w+) -->\n```sh\n(.*?)```").FindAllStringSubmatch(string(page), -1) {
		commands[m[1]] = m[2]
	}
	h, shared := newHosts(t, 6), t.TempDir()
	if err := os.Mkdir(filepath.Join(shared, "backup"), 0o755); err != nil {
		t.Fatal(err)
	}
	names := []string{"one", "two", "three"}
	old, fresh := make([]*machine, len(names)), make([]*machine, len(names))
	place := func(text string, pairs ...string) string { // the addresses of the page are those of the hosts
		for i := range names {
			pairs = append(pairs, fmt.Sprintf("10.0.1.%d", i+1), h.addr(len(names)+i))
		}
		return strings.NewReplacer(pairs...).Replace(text)
	}
	var secret, token string
	for i, name := range names {
		old[i] = h.newMachine(i, name, shared)
		if i == 0 {
			old[0].start()
			eventually(t, 30*time.Second, "a ring", func() error {
				_, err := os.Stat(filepath.Join(old[0].root, "lib/chord/access.json"))
				return err
			})
			secret = old[0].run("chordd secret")
			token = strings.TrimSpace(old[0].run("chordd token --for client:shop --write k --ttl never"))
			continue
		}
		join := strings.TrimSpace(old[0].run("chordd token 2>/dev/null"))
		old[i].within = append(old[i].within, "env", "CHORDD_TOKEN="+join)
		old[i].start("--join", old[0].listen)
	}
	client := func(m *machine, command string) string { return m.run("export CHORD_TOKEN=" + token + "; " + command) }
	put := func(from, to int) string {
		return fmt.Sprintf(`for i in {%d..%d}; do printf 'k%%d\tv%%d\n' $i $i; done | chord mput - -q --server %s`, from, to, old[0].listen)
	}
	eventually(t, time.Minute, "a ring of three", func() error {
		if out := old[0].run("CHORD_CONTEXT=/var/lib/chord chord ring | grep -c " + h.addr(2) + " || true"); strings.TrimSpace(out) == "0" {
			return errors.New("the third is not there")
		}
		return nil
	})
	client(old[0], put(1, 500))
	writing := make(chan struct{})
	go func() { // the ring is under load meanwhile
		defer close(writing)
		command := slices.Concat(old[1].asRoot, []string{"env", "CHORD_TOKEN=" + token, "bash", "-c", put(501, 5000)})
		_ = exec.CommandContext(t.Context(), command[0], command[1:]...).Run() // what becomes of these is not looked at
	}()
	for i, m := range old {
		m.run(place("printf %s '"+secret+"' >secret\n"+commands["backup"], "10.0.0.1:7400", m.listen))
		m.run("chord-backup")
		if i == 0 && !strings.Contains(m.run("cat /etc/cron.d/chord-backup"), "root /usr/local/sbin/chord-backup") {
			t.Error("cron does not run it")
		}
	}
	<-writing
	for _, m := range old {
		m.kill()
	}

	day := strings.TrimSpace(old[0].run("date +%F"))
	for i, name := range names {
		fresh[i] = h.newMachine(len(names)+i, "new-"+name, shared)
		fresh[i].run(place("printf %s '"+secret+"' >secret\n"+commands["restore"], "one-2026-12-23", name+"-"+day, "own=10.0.1.1", "own="+h.addr(len(names)+i)))
		fresh[i].start("--config", "/etc/chord/chordd.yaml")
	}
	eventually(t, time.Minute, "back", func() error {
		out := client(fresh[2], `for i in {1..500}; do echo k$i; done | chord mget - -q --server `+fresh[1].listen+" 2>/dev/null || true")
		if n := strings.Count(out, "\n"); n != 500 {
			return fmt.Errorf("%d of 500 keys are there", n)
		}
		return nil
	})
	client(fresh[0], "chord put key new --server "+fresh[2].listen)
	eventually(t, time.Minute, "the page's check", func() error {
		if out := fresh[0].run("(" + commands["check"] + ") 2>&1 || echo failed"); !strings.Contains(out, "3 servers") || strings.HasSuffix(out, "failed\n") {
			return errors.New(out)
		}
		return nil
	})
	fresh[0].run("sudo chordd token") // the restored ring has a secret file
}
