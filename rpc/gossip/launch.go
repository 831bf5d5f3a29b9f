package gossip

import (
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/chordkv/chord/internal/input/shell"
)

// Launch records how a server was started, so that other servers can tell an operator how to restart it.
//
// A Launch arrives through gossip and cannot be trusted, yet an operator may paste the resulting restart command into a
// shell. A Launch therefore holds only details such as a unit name or arguments, and never a complete command.
// [Launch.Command] uses these details to build a command that can start only chordd.
type Launch string

// The first part says who starts the process.
const (
	bySystemd    = "systemd"    // then the unit
	byKubernetes = "kubernetes" // then namespace and pod
	byHand       = "hand"       // then the number of the process, its working directory, the settings in its environment, and its command line

	betweenParts = "\x00"
	program      = "chordd"
)

// LaunchedBySystemd returns the Launch of a server that runs as a systemd unit.
func LaunchedBySystemd(unit string) Launch { return launch(bySystemd, unit) }

// LaunchedByKubernetes returns the Launch of a server that runs in a Kubernetes pod.
func LaunchedByKubernetes(namespace, pod string) Launch {
	return launch(byKubernetes, namespace, pod)
}

// LaunchedByHand returns the Launch of a server that was started directly. The arguments are the server's process ID,
// its working directory, its environment variables (NAME=VALUE), and its command line.
func LaunchedByHand(pid int, dir string, settings, args []string) Launch {
	return launch(append(append([]string{byHand, strconv.Itoa(pid), dir}, settings...), args...)...)
}

func launch(parts ...string) Launch { return Launch(strings.Join(parts, betweenParts)) }

var (
	nameOfUnit    = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9:_.@-]*\.service$`) // poweroff.target is a unit, too
	nameInCluster = regexp.MustCompile(`^[a-z0-9][a-z0-9.-]*$`)
	nameOfSetting = regexp.MustCompile(`^CHORDD_[A-Z_]+=`)

	// Paths on Windows. A network path is refused, because its sender could put any program there.
	onDrive        = regexp.MustCompile(`^[A-Za-z]:\\`)
	windowsProgram = regexp.MustCompile(`^([A-Za-z]:\\)?([^\\/:*?\[\]]+\\)*chordd(\.exe)?$`)
)

// Command returns a shell command that restarts the server, or "" if the Launch is empty or invalid. If the server was
// started directly, rather than by systemd or Kubernetes, the second result is its process ID. That process must exit
// before the command is run. In all other cases, the second result is 0. For a server on Windows, the command is for
// PowerShell.
func (l Launch) Command() (command string, pid int) {
	parts := strings.Split(string(l), betweenParts)
	if !utf8.ValidString(string(l)) || strings.ContainsFunc(strings.Join(parts, ""), func(r rune) bool { return !unicode.IsPrint(r) }) {
		return "", 0
	}
	switch {
	case len(parts) == 2 && parts[0] == bySystemd && nameOfUnit.MatchString(parts[1]):
		return "sudo systemctl restart " + parts[1], 0
	case len(parts) == 3 && parts[0] == byKubernetes && nameInCluster.MatchString(parts[1]) && nameInCluster.MatchString(parts[2]):
		return "kubectl --namespace " + parts[1] + " delete pod " + parts[2], 0 // another takes its place, with its data
	case len(parts) > 3 && parts[0] == byHand:
		pid, err := strconv.Atoi(parts[1])
		if command := startCommand(parts[2], parts[3:]); err == nil && pid > 1 && command != "" {
			return command, pid
		}
	}
	return "", 0
}

// startCommand returns the command for a server that was started in dir. parts holds its settings and then its command
// line. The result is empty if that would start anything but chordd.
func startCommand(dir string, parts []string) string {
	first := slices.IndexFunc(parts, func(part string) bool { return !nameOfSetting.MatchString(part) })
	if first < 0 {
		return ""
	}
	settings, args := parts[:first], parts[first:]
	if onDrive.MatchString(dir) { // the shell is that of the server's machine, which may differ from this one
		if !windowsProgram.MatchString(args[0]) {
			return ""
		}
		return shell.PowerShell.Start(dir, settings, args)
	}
	if !path.IsAbs(dir) || path.Base(args[0]) != program || strings.Contains(args[0], "=") { // A=/chordd would set A, and run what follows
		return ""
	}
	return shell.POSIX.Start(dir, settings, args)
}
