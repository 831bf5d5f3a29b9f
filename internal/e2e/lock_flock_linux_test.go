package e2e

import (
	"cmp"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"testing"
)

// lockCase is a script in which $lock precedes a command. Work that only flock lets finish takes $long seconds.
type lockCase struct {
	name, script string
	want         string
	underChord   string // if the difference from flock is deliberate
}

// lockPrelude defines "hold COMMAND", which returns when the command has printed a line. Every process of the command
// keeps a pipe open, so "rest" returns only when all are gone. With "set -m", the command does not ignore SIGINT.
const lockPrelude = `mkfifo pipe
	hold() { set -m; $lock bash -c "$1" >pipe & set +m; exec 3<pipe; read -r <&3; }
	next() { read -r line <&3; echo "$line"; }
	rest() { cat <&3; }
	code() { "$@" && echo "code 0" || echo "code $?"; }
	ignored() { $lock bash -c 'trap -p' | sed 's/.* //' | xargs; }
`

// Each case runs under both programs, so flock confirms what the case expects.
func TestLockBehavesLikeFlock(t *testing.T) {
	fullTier(t)
	if _, err := exec.LookPath("flock"); err != nil {
		t.Skip("needs flock")
	}
	// Under nohup, or in the background of a script, the cases would inherit ignored signals. A handler is not inherited.
	for _, s := range []os.Signal{syscall.SIGHUP, syscall.SIGINT} {
		if signal.Ignored(s) {
			signal.Notify(make(chan os.Signal, 1), s)
		}
	}
	ring := startRing(t, 1)
	compare := func(cases []lockCase, run func(*testing.T, *exec.Cmd) string) {
		for _, c := range cases {
			for _, program := range []struct{ name, variables, want string }{
				{"flock", `lock="flock --no-fork file" long=1`, c.want}, // otherwise flock passes on no signal
				{"chord", `lock="chord lock $PWD --" long=30`, cmp.Or(c.underChord, c.want)},
			} {
				t.Run(c.name+"/"+program.name, func(t *testing.T) {
					cmd := bashScript(t, t.TempDir(), ring, "export "+program.variables+"\n"+lockPrelude+c.script)
					if got := run(t, cmd); got != program.want {
						t.Errorf("got %q, want %q", got, program.want)
					}
				})
			}
		}
	}
	compare(lockCases, func(t *testing.T, cmd *exec.Cmd) string {
		stderr := new(strings.Builder)
		cmd.Stderr = stderr
		out, err := cmd.Output()
		if err != nil {
			t.Errorf("%v: %s", err, stderr)
		}
		return string(out)
	})
	compare(lockTerminalCases, func(t *testing.T, cmd *exec.Cmd) string {
		terminal, out := openTerminal(t), new(strings.Builder)
		cmd.Stdin, cmd.Stdout, cmd.Stderr = terminal.slave, terminal.slave, out
		cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
		if _, err := terminal.keyboard.WriteString("yes\n"); err != nil {
			t.Fatal(err)
		}
		if err := cmd.Run(); err != nil {
			t.Errorf("%v: %s", err, out)
		}
		return out.String()
	})
}

var lockCases = []lockCase{
	{name: "streams and exit code", script: `echo in | code $lock sh -c 'cat; echo "$1$2" >&2; exit 42' sh '' 'a  b' 2>&1`, want: "in\na  b\ncode 42\n"},
	{name: "bytes", script: `X=$'\xff' $lock sh -c 'echo "$X$1"' sh $'\xfe'`, want: "\xff\xfe\n"},
	{name: "death by a signal", script: `code $lock sh -c 'kill -KILL $$'`, want: "code 137\n"},
	{name: "descriptors", script: `$lock sh -c 'echo 3 >&3; echo 4 >&4; echo 9 >&9' 3>out 4>&3 9>&3; cat out`, want: "3\n4\n9\n"},
	{name: "no further descriptors", script: `$lock sh -c 'ls -l /proc/$$/fd >out'; grep -c -e socket -e anon_inode out || true`, want: "0\n"},
	{name: "limits and umask", script: `ulimit -Sn 100; umask 027; $lock sh -c 'ulimit -n; umask'`, want: "100\n0027\n"},
	{name: "script without #!", script: `echo 'echo "$0 $1"' >job; chmod +x job; $lock ./job a`, want: "./job a\n"},
	{name: "relative PATH", script: `mkdir bin; printf '#!/bin/sh\necho ran' >bin/job; chmod +x bin/job; PATH=bin:$PATH $lock job`, want: "ran\n"},
	{name: "no ignored signals", script: `ignored`, want: "\n"},
	{name: "nohup", script: `trap '' HUP; ignored`, want: "SIGHUP\n"},
	{name: "in the background", script: `$lock bash -c 'trap -p' >out & wait; grep -o 'SIG.*' out | xargs`, want: "SIGINT SIGQUIT\n"},
	{name: "ignored job control", script: `trap '' TSTP TTIN TTOU; $lock grep SigIgn /proc/self/status | grep -o '......$'`, want: "380000\n"},
	{
		name: "signals reach only the command", want: "HUP\nTERM\nUSR1\nUSR2\nWINCH\nchild 0\n",
		script: `hold 'sh -c "until [ -e finish ]; do sleep 0.02; done" & for s in HUP TERM USR1 USR2 WINCH; do trap "echo $s" $s; done
			echo; until [ -e finish ]; do sleep 0.02; done; wait $!; echo child $?'
			for s in HUP TERM USR1 USR2 WINCH; do kill -$s $!; next; done; touch finish; rest`,
	},
	{
		name: "INT and QUIT reach the group", want: "code 130\ncode 131\n",
		script: `ulimit -c 0; for s in INT QUIT; do hold 'trap : INT QUIT; sh -c "echo; exec sleep 999"; echo code $?'; kill -$s -- -$!; rest; wait $!; done`,
	},
	{
		name: "daemon", want: "code 0\nalive\n",
		script: `hold 'setsid -f sh -c "echo; until [ -e finish ]; do sleep 0.02; done; echo alive"'; code wait $!; touch finish; rest`,
	},
	{
		name: "daemon of a killed holder", want: "alive\n",
		script: `mkfifo ended; hold 'setsid -f sh -c "touch detached; until [ -e finish ]; do sleep 0.02; done; echo alive"
			until [ -e detached ]; do sleep 0.02; done; echo; exec sleep 999 >ended'
			exec 4<ended; kill -KILL $!; cat <&4; touch finish; rest`,
	},

	// The deliberate differences. No process of the command may outlive the lock.
	{
		name: "background work is killed and named", want: "finished\n", underChord: "\"sleep\"\n",
		script: `$lock sh -c '(sleep $long; echo finished) &' 2>err | cat; grep -o '"sleep"' err || true`,
	},
	{
		name: "TERM reaches the group after the command", want: "finished\n", underChord: "TERM\n",
		// A sleep that is just starting can miss the signal. In the foreground, it would then delay the shell's trap.
		script: `hold 'sh -c "trap \"echo TERM; exit\" TERM; sleep $long & echo; wait; echo finished" & wait'; kill $!; rest`,
	},
	{
		name: "children die with the holder", want: "finished\n", underChord: "\n",
		script: `hold 'timeout 60 sh -c "echo; sleep $long; echo finished"; true'; kill -KILL $!; echo "$(rest)"`,
	},
	{
		name: "a nested lock fails", want: "code 124\n", underChord: "code 4\n",
		script: `code $lock timeout $long $lock true`,
	},
	// The Go runtime does not reveal which signals a program has inherited as ignored, other than SIGHUP and SIGINT.
	{name: "other ignored signals", script: `trap '' PIPE TERM; ignored`, want: "SIGPIPE SIGTERM\n", underChord: "\n"},
}

// These scripts run on a terminal at which "yes" has been typed, and print their results to standard error. After
// "exec", the lock program leads the foreground process group, as it does when a user types it.
var lockTerminalCases = []lockCase{
	{name: "prompt", script: `$lock sh -c 'read -r a; echo $a >&2'; stty echo`, want: "yes\n"},
	{name: "prompt behind a wrapper", script: `$lock timeout --foreground 60 sh -c 'read -r a; echo $a >&2' | cat; stty echo`, want: "yes\n"},
	{name: "prompt behind a handler", script: `$lock sh -c 'trap : TTIN; head -n 1 >&2; true'; stty echo`, want: "yes\n"},
	{name: "typed, and ignoring SIGTTIN", script: `exec $lock sh -c 'trap "" TTIN; read -r a; echo $a >&2'`, want: "yes\n"},
	{name: "window size", script: `$lock sh -c 'trap "echo resized >&2; exit" WINCH; kill -WINCH -$0; while :; do sleep 0.02; done' $$; true`, want: "resized\n"},
	{name: "the rest of a pipeline keeps the terminal", script: `$lock sh -c 'echo; until [ -e finish ]; do sleep 0.02; done' | { read -r; head -n 1 /dev/tty >&2; touch finish; }`, want: "yes\n"},

	// The deliberate differences. A calling script keeps the terminal until the command is stopped for using it, and a
	// stopped command would keep the lock without doing its work.
	{
		name: "in a script, and ignoring SIGTTIN", want: "yes\n", underChord: "failed\n",
		script: `$lock sh -c 'trap "" TTIN; read -r a || a=failed; echo $a >&2'; true`,
	},
	{
		name: "a stopped process is resumed", want: "stopped\n", underChord: "resumed\n",
		script: `exec $lock bash -c 'sh -c "kill -STOP \$\$; touch resumed" & for i in $(seq ${long}0); do [ -e resumed ] || sleep 0.1; done
			ls resumed >&2 2>/dev/null || { echo stopped >&2; disown; kill -KILL $!; }'`,
	},
}
