package e2e

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// TestTwoCommands starts a server on one machine, and types the command that it prints on the others.
// Then clients read and write, from one more machine, by the port of nodes and by those of Redis and memcached, and
// nobody in between sees a key, a value or a token.
func TestTwoCommands(t *testing.T) {
	fullTier(t)
	h := newHosts(t, 4)
	const key, value, control = "app/treasure", "marked with an X", "anybody may read this"
	screen := openTerminal(t)
	one := h.typed(0, screen.slave, "chordd --listen "+h.addr(0)+":7400")
	var line string
	eventually(t, 20*time.Second, "the line for other machines", func() error {
		line = regexp.MustCompile(`CHORDD_TOKEN=\w+ chordd [^\r\n]*`).FindString(screen.text())
		if line == "" {
			return fmt.Errorf("on the terminal: %s", screen.text())
		}
		return nil
	})
	token := strings.TrimPrefix(strings.Fields(line)[0], "CHORDD_TOKEN=")

	shown := chorddSays(t, "token", "--data", one.data, "--for", "client:web", "--write", "app/", "--ttl", "never")
	wire := h.capture(key, value, token, shown, control)
	two := h.typed(1, nil, line)
	waitReady(t, one, two)
	three := h.typed(2, nil, line)
	waitReady(t, three)

	laptop := []string{ipProgram(), "netns", "exec", h.namespaces()[3], "env", "CHORD_TOKEN=" + shown}
	eventually(t, 20*time.Second, "a quorum", func() error {
		if out := chordWithin(t, laptop, "put", key, value, "--server", h.addr(0)+":7400"); out.code != 0 {
			return fmt.Errorf("exit code %d, %s", out.code, out.stderr)
		}
		return nil
	})
	for _, command := range [][]string{{"get", key}, {"watch", key, "--count", "1"}} {
		out := chordWithin(t, laptop, append(command, "--server", h.addr(1)+":7400")...)
		if out.code != 0 || !strings.Contains(out.stdout, value) {
			t.Errorf("chord %s: exit code %d, %s%s", command, out.code, out.stdout, out.stderr)
		}
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM([]byte(chorddSays(t, "authority", "--data", two.data))) {
		t.Error("no certificate of the authority")
	}
	for port, dialog := range map[string][][2]string{
		"6379":  {{"AUTH " + shown, "+OK"}, {"SET " + key + " '" + value + "'", "+OK"}, {"GET " + key, fmt.Sprint("$", len(value))}},
		"11211": {{fmt.Sprintf("set x 0 0 %d\r\n%s", len(shown), shown), "STORED"}, {"get " + key, "VALUE " + key}},
	} {
		conn, err := h.dialFrom(3)(t.Context(), net.JoinHostPort(h.addr(1), port))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(20 * time.Second))
		secure := tls.Client(conn, &tls.Config{RootCAs: roots, ServerName: h.addr(1)})
		in := bufio.NewReader(secure)
		for _, l := range dialog {
			_, _ = io.WriteString(secure, l[0]+"\r\n") // the answer says whether it went well
			if got, err := in.ReadString('\n'); err != nil || !strings.HasPrefix(got, l[1]) {
				t.Errorf("port %s: %.12q: %q, %v", port, l[0], got, err)
			}
		}
	}

	if err := h.on(3, func() error { // what is not encrypted is seen
		conn, err := net.Dial("udp4", h.addr(0)+":9")
		if err == nil {
			_, err = io.WriteString(conn, control)
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	time.Sleep(100 * time.Millisecond) // for the last frame to be looked at
	wire.end()
	if wire.seen[control] == 0 || len(wire.seen) > 1 {
		t.Errorf("frames with what was to be hidden, and with %q: %v", control, wire.seen)
	}
	for _, port := range []uint16{7400, 7401, 6379, 11211} {
		if wire.ports[port] == 0 {
			t.Errorf("nothing was sent to port %d: %v", port, wire.ports)
		}
	}
}

// typed runs a command line with chordd on a host, with data of its own and doors for clients of Redis and memcached.
func (h *hosts) typed(i int, terminal *os.File, line string) *chordd {
	h.t.Helper()
	d := h.newChordd(i)
	d.admin, d.terminal = "127.0.0.1:7402", terminal
	d.within = append(d.within, "env", "PATH="+binDir+":"+os.Getenv("PATH"), "CHORDD_DATA="+d.data, "CHORDD_RESP="+h.addr(i)+":6379", "CHORDD_MEMCACHED="+h.addr(i)+":11211",
		"sh", "-c", strings.Replace(line, "chordd ", "exec chordd ", 1)) // which has no use for what newChordd adds
	d.start()
	return d
}

// chorddSays returns what a command of chordd prints.
func chorddSays(t *testing.T, args ...string) string {
	t.Helper()
	cmd := exec.Command(filepath.Join(binDir, "chordd"), args...)
	cmd.Env = environment()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v", cmd, err)
	}
	return strings.TrimSpace(string(out))
}

// terminal is what somebody sees who has started a program.
type terminal struct {
	slave    *os.File // for the program
	keyboard *os.File

	mu    sync.Mutex
	shown bytes.Buffer
}

func openTerminal(t *testing.T) *terminal {
	t.Helper()
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skipf("terminals are not to be had here: %v", err)
	}
	number, err := unix.IoctlGetInt(int(master.Fd()), unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(int(master.Fd()), unix.TIOCSPTLCK, 0)
	}
	s := &terminal{keyboard: master}
	if err == nil {
		s.slave, err = os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_, _ = io.Copy(s, master) // it ends with an error, when nobody has the other side any more
	}()
	t.Cleanup(func() {
		_ = s.slave.Close()
		<-ended
		_ = master.Close()
	})
	return s
}

// Write implements io.Writer.
func (s *terminal) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.shown.Write(b)
}

func (s *terminal) text() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.shown.String()
}
