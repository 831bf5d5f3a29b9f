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

// Build makes chordd and chord of the tree that the working directory is in, and returns them.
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

// mainModule reports whether dir is the root of the repository: its module is the one that has chordd.
func mainModule(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "cmd", "chordd"))
	return err == nil
}

// Programs is the directory of a chordd and a chord.
type Programs string

// Chord returns a command of the command line.
func (b Programs) Chord(args ...string) *exec.Cmd {
	cmd := exec.Command(filepath.Join(string(b), "chord"), args...)
	cmd.Env = environment()
	return cmd
}

// Chordd is a process of a ring.
type Chordd struct {
	*Process
	Addresses
}

// Addresses are where a process listens, by its log.
type Addresses struct {
	Listen    string `json:"listen"`
	Resp      string `json:"resp"`      // where Redis clients connect
	Memcached string `json:"memcached"` // where memcached clients connect
	Admin     string `json:"admin"`     // the URL for operators
}

// Ring starts n processes in memory, all with both doors, and waits until they are ready. More arguments are for each.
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

// Chordd starts one process, and waits until it is ready.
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

// ready takes the addresses from the line of the log that says that the process is ready, if it has said so.
func (c *Chordd) ready() error {
	for line := range strings.Lines(c.output.String()) {
		if strings.Contains(line, `"message":"ready"`) {
			return json.Unmarshal([]byte(line), &c.Addresses)
		}
	}
	return errors.New("the server has not logged that it is ready")
}
