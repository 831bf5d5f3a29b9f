package doctor

import (
	"fmt"
	"net"
	"regexp"
	"strings"

	"github.com/chordkv/chord/internal/input/shell"
)

// reportBug is the remedy for findings that only the developers can fix.
const reportBug = "report a bug and attach the server's log"

// machine returns the host part of the server's address.
func (p *Process) machine() string {
	host, _, err := net.SplitHostPort(p.Addr)
	if err != nil {
		return p.Addr
	}
	return host
}

// shell returns the syntax of commands for the server's machine.
func (p *Process) shell() shell.Shell { return shell.Of(p.Run.Command) }

// restart returns the step that brings back an unresponsive server, which the text calls name. Unless the server
// announced its shutdown, it may still be running behind a network partition.
func (p *Process) restart(name string) Step {
	s := Step{On: p.machine(), Text: "start " + name + " if it is not running; otherwise check the network", Command: p.Run.Command}
	if strings.HasPrefix(p.Run.Command, "kubectl ") {
		s.On = "" // kubectl works from any machine
	}
	switch {
	case p.Hangs && p.Run.PID > 0 && p.Run.Command != "": // it still holds its port, so its PID has not been reused
		s.Text = "kill and restart " + name
		s.Command = p.shell().Kill(p.Run.PID) + "; " + p.Run.Command
	case p.Hangs:
		s.Text = "restart " + name
	case p.failed():
		s.Text = "fix the cause of the error or replace the disk, and then start " + name
	case p.State == Stopped:
		s.Text = "start " + name
	}
	return s
}

// unit returns the server's systemd unit, or "" if systemd does not run it.
func (p *Process) unit() string {
	if _, unit, ok := strings.Cut(p.Run.Command, "systemctl restart "); ok {
		return unit
	}
	return ""
}

// byHand returns command for a server that was started by hand, unit for one that systemd runs, and "" for any other,
// such as a pod.
func (p *Process) byHand(command, unit string) string {
	switch {
	case p.unit() != "":
		return unit
	case p.Run.PID > 0:
		return command
	}
	return ""
}

// readLog returns a step that shows the server's log.
func (p *Process) readLog(text string) Step {
	s := Step{On: p.machine(), Text: text}
	if unit := p.unit(); unit != "" {
		s.Command = "sudo journalctl -n 200 -u " + unit
	}
	return s
}

// chord returns a step that runs a chord command against p, from any machine that can reach it.
func (p *Process) chord(text, command string) Step {
	return Step{Text: text, Command: fmt.Sprintf("chord %s --server %s", command, shell.Quote(p.Addr))}
}

// forEach returns a step that runs a chord command against each of the given servers.
func forEach(text, command string, at []*Process) Step {
	if len(at) == 1 {
		return at[0].chord(text, command)
	}
	addrs := make([]string, len(at))
	for i, p := range at {
		addrs[i] = p.Addr
	}
	return Step{Text: text, Command: shell.Local().ForEach("chord "+command+" --server", addrs)}
}

// shellWord matches a word of a POSIX shell, which may be quoted.
const shellWord = `(?:'[^']*'|\\.|[^\s'\\])+`

var (
	// changeDirectory finds the start of a server's restart command.
	changeDirectory = regexp.MustCompile(`^cd (` + shellWord + `) && `)
	// dataOf finds the working directory and the data directory in that command.
	dataOf = regexp.MustCompile(changeDirectory.String() + `.* --data[ =](` + shellWord + `)`)
)

// dataFlag returns the --data flag of a server that was started by hand with one. chordd finds the default directories
// by itself.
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

// powerShellStart finds the same in a command for PowerShell: everything up to the program, and the flag --data. It
// matches whole words, so that no result ends inside quotes.
var powerShellStart = regexp.MustCompile(strings.ReplaceAll(
	`^((?:WORD )*?& WORD)(?:(?: WORD)*?( --data WORD| --data=[^\s'"]+| "--data=[^"]*"| (?:'--data=[^']*')(?:'[^']*')*))?`,
	"WORD", `(?:'[^']*'|"[^"]*"|[^\s'"])+`))

// tokenCommand returns the command that prints a join token on the server's machine.
func (p *Process) tokenCommand() string {
	if m := powerShellStart.FindStringSubmatch(p.Run.Command); m != nil && p.shell() == shell.PowerShell {
		return m[1] + " token" + m[2]
	}
	if !p.isPeer() || p.unit() != "" {
		return "sudo chordd token" + p.dataFlag()
	}
	// A peer usually runs as the user who started it, and keeps its data in its working directory.
	if data := p.dataFlag(); data != "" {
		return "chordd token" + data
	}
	return changeDirectory.FindString(p.Run.Command) + "chordd token"
}

// isPeer reports whether the server runs with --peer-to-peer.
func (p *Process) isPeer() bool { return p.Settings["peer-to-peer"] == "true" }
