package doctor

import (
	"fmt"
	"net"
	"regexp"
	"strings"

	"github.com/chordkv/chord/internal/shell"
)

// machine returns where a process runs, by its address.
func (p *Process) machine() string {
	host, _, err := net.SplitHostPort(p.Addr)
	if err != nil {
		return p.Addr
	}
	return host
}

// restart is what brings a process back that is away.
func (p *Process) restart() Step {
	s := Step{On: p.machine(), Text: "start it again", Command: p.Run.Command}
	if strings.HasPrefix(p.Run.Command, "kubectl ") {
		s.On = "" // it works from anywhere
	}
	switch {
	case p.Run.Command == "":
		s.Text = "start it again as it was started before, or another one in its place"
	case p.Hangs && p.Run.PID > 0: // whoever listens there is this process still, so nobody else has its number
		s.Text = "end it, and start it again"
		s.Command = fmt.Sprintf("kill -9 %d; sleep 1; %s", p.Run.PID, p.Run.Command)
	case p.Hangs:
		s.Text = "restart it"
	}
	return s
}

// unit returns the unit of systemd that the process is; empty if it is none.
func (p *Process) unit() string {
	if _, unit, ok := strings.Cut(p.Run.Command, "systemctl restart "); ok {
		return unit
	}
	return ""
}

// byHand returns the command for a process that somebody has started, or the one for a unit of systemd; empty if it is
// neither, such as a pod.
func (p *Process) byHand(command, unit string) string {
	switch {
	case p.unit() != "":
		return unit
	case p.Run.PID > 0:
		return command
	}
	return ""
}

// readLog shows what a process has logged.
func (p *Process) readLog(text string) Step {
	s := Step{On: p.machine(), Text: text}
	if unit := p.unit(); unit != "" {
		s.Command = "sudo journalctl -n 200 -u " + unit
	}
	return s
}

// chord is a command for one process, which works from wherever clients do.
func (p *Process) chord(text, command string) Step {
	return Step{Text: text, Command: fmt.Sprintf("chord %s --server %s", command, shell.Quote(p.Addr))}
}

// forEach is a command of chord for several processes.
func forEach(text, command string, at []*Process) Step {
	if len(at) == 1 {
		return at[0].chord(text, command)
	}
	addrs := make([]string, len(at))
	for i, p := range at {
		addrs[i] = shell.Quote(p.Addr)
	}
	return Step{Text: text, Command: fmt.Sprintf("for p in %s; do chord %s --server \"$p\"; done", strings.Join(addrs, " "), command)}
}

// dataOf finds the data directory in the command that starts a process again. Words of a shell may be quoted.
var dataOf = regexp.MustCompile(strings.ReplaceAll(`^cd (WORD) && .* --data[ =](WORD)`, "WORD", `(?:'[^']*'|\\.|[^\s'\\])+`))

// dataFlag names the data directory of a process that somebody has started with one; chordd finds the usual ones.
func (p *Process) dataFlag() string {
	m := dataOf.FindStringSubmatch(p.Run.Command)
	switch {
	case m == nil:
		return ""
	case strings.HasPrefix(strings.Trim(m[2], "'"), "/"):
		return " --data " + m[2]
	}
	return " --data " + m[1] + "/" + m[2]
}
