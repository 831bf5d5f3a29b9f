package servers

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Build compiles chordd and chord from the current repository.
func Build(dir string) (Programs, error) {
	root, err := os.Getwd()
	for err == nil && !mainModule(root) {
		if root == filepath.Dir(root) {
			err = errors.New("the working directory is not in chord's repository")
		}
		root = filepath.Dir(root)
	}
	if err != nil {
		return "", err
	}
	cmd := exec.Command("go", "build", "-o", dir+string(filepath.Separator), "./cmd/chordd", "./cmd/chord")
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the programs: %w\n%s", err, out)
	}
	return Programs(dir), nil
}

// mainModule reports whether dir is the root of the repository, whose module contains chordd.
func mainModule(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "cmd", "chordd"))
	return err == nil
}

// Programs is a directory that contains chordd and chord.
type Programs string

// Chord returns a command that runs the chord client.
func (b Programs) Chord(args ...string) *exec.Cmd {
	cmd := exec.Command(filepath.Join(string(b), "chord"), args...)
	cmd.Env = environment()
	return cmd
}

// Chordd is a running server.
type Chordd struct {
	*Process
	Addresses
}

// Addresses holds a server's listen addresses, as reported in its log.
type Addresses struct {
	Listen    string `json:"listen"`
	Resp      string `json:"resp"`          // where Redis clients connect
	Memcached string `json:"memcached"`     // where memcached clients connect
	Single    string `json:"resp-single"`   // empty unless the arguments ask for it
	Sentinel  string `json:"resp-sentinel"` // the same
	Replica   string `json:"resp-replica"`  // the same
	Admin     string `json:"admin"`         // URL of the admin port
}

// Ring starts n in-memory servers with the Redis and memcached frontends, and waits until they are ready. It passes
// args to every server.
func (b Programs) Ring(dir string, n int, args ...string) ([]*Chordd, error) {
	var ring []*Chordd
	for i := range n {
		more := args
		if i > 0 {
			more = append([]string{"--join", ring[0].Listen}, args...)
		}
		c, err := b.Chordd(filepath.Join(dir, fmt.Sprint("process", i)), more...)
		if err != nil {
			for _, c := range ring {
				c.Kill()
			}
			return nil, err
		}
		ring = append(ring, c)
	}
	return ring, nil
}

// Chordd starts one server and waits until it is ready.
func (b Programs) Chordd(dir string, args ...string) (*Chordd, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	const free = "127.0.0.1:0"
	p, err := start(dir, filepath.Join(string(b), "chordd"), append([]string{
		"--listen", free, "--gossip", free, "--admin", free, "--resp", free, "--memcached", free,
		"--data", dir, "--store", "memory", "--log-format", "json",
	}, args...)...)
	if err != nil {
		return nil, err
	}
	c := &Chordd{Process: p}
	if err := p.until(c.ready); err != nil {
		p.Kill()
		return nil, err
	}
	return c, nil
}

// ready reads the server's addresses from its "ready" log line. It returns an error if that line has not appeared yet.
func (c *Chordd) ready() error {
	for line := range strings.Lines(c.output.String()) {
		if strings.Contains(line, `"message":"ready"`) {
			return json.Unmarshal([]byte(line), &c.Addresses)
		}
	}
	return errors.New("the server has not logged that it is ready")
}
