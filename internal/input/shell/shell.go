package shell

import (
	"fmt"
	"regexp"
	"runtime"
	"strings"
)

// Shell is the syntax of a command.
type Shell int

const (
	// POSIX is the syntax of sh, bash and zsh.
	POSIX Shell = iota
	// PowerShell is the syntax of version 5.1, which Windows includes, and of later versions. A simple command with
	// ordinary arguments works in cmd too.
	PowerShell
)

// Local returns the usual shell of this machine.
func Local() Shell {
	if runtime.GOOS == "windows" {
		return PowerShell
	}
	return POSIX
}

// Quote makes one word of any text for the shell of this machine.
func Quote(text string) string { return Local().Quote(text) }

var plain = regexp.MustCompile(`^[A-Za-z0-9_./:,@%+=-]+$`)

// Quote makes one word of any text.
func (s Shell) Quote(text string) string {
	switch {
	case s == PowerShell:
		return quotePowerShell(text)
	case plain.MatchString(text):
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

func (s Shell) quoteAll(texts []string) []string {
	words := make([]string, len(texts))
	for i, text := range texts {
		words[i] = s.Quote(text)
	}
	return words
}

// Start returns a command that runs a program in a directory, or fails if it cannot enter the directory. args begins
// with the program. Each variable has the form NAME=VALUE, and the caller must have checked the name.
func (s Shell) Start(dir string, variables, args []string) string {
	if s == PowerShell {
		return startPowerShell(dir, variables, args)
	}
	command := "cd " + s.Quote(dir) + " && "
	for _, v := range variables {
		name, value, _ := strings.Cut(v, "=")
		command += name + "=" + s.Quote(value) + " "
	}
	return command + strings.Join(s.quoteAll(args), " ")
}

// Of returns the shell for which [Shell.Start] has written a command. For any other text, it returns POSIX.
func Of(command string) Shell {
	if strings.HasPrefix(command, setLocation) {
		return PowerShell
	}
	return POSIX
}

// Kill returns a command that ends a process even if it hangs, and waits a second for its ports to become free.
func (s Shell) Kill(pid int) string {
	if s == PowerShell {
		return fmt.Sprintf("Stop-Process -Force -Id %d; Start-Sleep 1", pid)
	}
	return fmt.Sprintf("kill -9 %d; sleep 1", pid)
}

// ForEach returns a loop that runs a command once for each value, which becomes the command's last argument.
func (s Shell) ForEach(command string, values []string) string {
	if s == PowerShell {
		return forEachPowerShell(command, values)
	}
	return fmt.Sprintf(`for p in %s; do %s "$p"; done`, strings.Join(s.quoteAll(values), " "), command)
}

// PipeWarning returns text to append to advice that sends binary data through a pipe. It is empty if that is safe.
func (s Shell) PipeWarning() string {
	if s == PowerShell {
		return " (in cmd, because PowerShell before 7.4 corrupts binary data)"
	}
	return ""
}
