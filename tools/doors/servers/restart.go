package servers

import (
	"encoding/json"
	"slices"
	"strings"
)

// Restart starts a server that has exited, with the same directory and ports, and waits until it is ready. Only the
// admin port changes.
func (c *Chordd) Restart() error {
	var ports map[string]any // by flag
	for line := range strings.Lines(c.output.String()) {
		if strings.Contains(line, `"message":"ready"`) {
			if err := json.Unmarshal([]byte(line), &ports); err != nil {
				return err
			}
		}
	}
	args := slices.Clone(c.cmd.Args[1:])
	for i := 1; i < len(args); i++ {
		addr, _ := ports[strings.TrimPrefix(args[i-1], "--")].(string)
		if args[i] == "127.0.0.1:0" && strings.HasPrefix(addr, "127.0.0.1:") {
			args[i] = addr
		}
	}
	p, err := start(c.cmd.Dir, c.cmd.Path, args...)
	if err != nil {
		return err
	}
	c.Process = p
	return p.until(c.ready)
}
