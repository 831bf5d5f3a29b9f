package e2e

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
)

// Twenty commands compete for a lock while servers are killed. Each logs its fencing token for as long as it runs, so an
// overlap shows as a token that follows a newer one. The first holder works until it is killed for the loss of a quorum.
func TestLockedCommandsNeverOverlap(t *testing.T) {
	fullTier(t)
	const commands = 20
	dir, ring := t.TempDir(), startRing(t, 3)
	waitSettled(t, ring...)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	for range commands {
		cmd := bashScript(t, dir, ring, `exec chord lock job --lease 5s -- sh -c '
			echo $CHORD_LOCK_FENCE >>log; n=$(uniq log | wc -l)
			until [ -e finish.$n ]; do echo $CHORD_LOCK_FENCE >>log; sleep 0.02; done & wait'`)
		running.Go(func() {
			out, err := cmd.CombinedOutput()
			if err != nil && !strings.Contains(string(out), "the lease was lost") {
				t.Errorf("%v: %s", err, out)
			}
		})
	}
	finish := func(holder int) {
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprint("finish.", holder)), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	// The last of these holders keeps working, so that each fault hits a held lock.
	waitForHolders := func(want int) {
		t.Helper()
		for holder := 2; holder < want; holder++ {
			finish(holder)
		}
		eventually(t, time.Minute, "the next holders", func() error {
			if got := countHolders(t, filepath.Join(dir, "log")); got < want {
				return fmt.Errorf("%d of %d", got, want)
			}
			return nil
		})
	}
	waitForHolders(1)
	ring[1].kill()
	ring[2].kill()
	time.Sleep(5 * time.Second) // the lease
	ring[1].start()
	ring[2].start()
	for round, i := range rand.New(rand.NewPCG(testSeed(t), 0)).Perm(len(ring)) {
		waitReady(t, ring...)
		waitForHolders(2 + 5*round)
		ring[i].kill()
		waitForHolders(4 + 5*round)
		ring[i].start()
	}
	waitForHolders(commands)
	finish(commands)
	running.Wait()
	waitForHolders(commands)
}

// countHolders returns the number of fencing tokens in a log, and checks their order.
func countHolders(t *testing.T, path string) (holders int) {
	t.Helper()
	log, _ := os.ReadFile(path) // the first holder creates it
	var last node.Version
	for line := range strings.Lines(string(log)) {
		token, complete := strings.CutSuffix(line, "\n")
		if !complete {
			break
		}
		fence, err := node.ParseVersion(token)
		if err != nil || last.Newer(fence) {
			t.Fatalf("%q follows %v (%v)", token, last, err)
		}
		if fence != last {
			holders, last = holders+1, fence
		}
	}
	return holders
}

func TestLockSupervisesItsCommand(t *testing.T) {
	fullTier(t)
	ring := startRing(t, 1)
	// Every process of the command keeps a pipe open, so "ended" returns only when all are gone. timeout starts its own
	// process group.
	const prelude = `mkfifo pipe
		tree='sleep 999 & timeout 999 sh -c "echo; exec sleep 999" & wait'
		hold() { chord lock "$PWD" --lease "$1" -- sh -c "$2" >pipe & exec 3<pipe; read -r <&3; }
		ended() { cat <&3; }
		code() { "$@" && echo "code 0" || echo "code $?"; }
	`
	for _, c := range []struct{ name, script, want string }{
		{"streams and exit code", `echo in | code chord lock a -- sh -c 'cat; exit 42' '' '${x}'; code chord lock a --wait 0 -- true`, "in\ncode 42\ncode 0\n"},
		{"nested token", `chord lock b -- chord lock c -- sh -c 'chord get c -o json | grep -cF $CHORD_LOCK_FENCE'`, "1\n"},
		{"other data", `chord put -q d v; code chord lock d -- echo ran; chord get d`, "code 2\nv"},
		{"Ctrl-C", `code setsid bash -c 'chord lock g -- bash -c "kill -INT -- -$$; exec sleep 999"; echo continued'`, "code 130\n"},
		{"gives up", `hold 1m "$tree"; for w in 0 200ms; do code chord lock "$PWD" --wait $w -- echo ran; done; kill $!; ended; code wait $!`, "code 4\ncode 4\ncode 143\n"},
		{"repeated signals", `hold 1m 'trap echo TERM; trap "exit 7" USR1; echo; while :; do sleep 0.1; done'
			for i in 1 2 3; do kill $!; read -r <&3; sleep 0.2; done; kill -USR1 $!; code wait $!`, "code 7\n"},
		{"outlasts its lease", `code chord lock e --lease 4s -- sleep 5`, "code 0\n"},
		{"leftovers", `hold 1m 'sleep 999 & echo'; ended; code wait $!`, "code 0\n"},
		{"lock deleted", `hold 5s "$tree"; chord del -q "$PWD"; ended; code wait $!`, "code 1\n"},
		{"chord killed", `hold 1h "$tree"; kill -KILL $!; ended; code wait $!`, "code 137\n"},
		{"guard killed", `hold 1h 'trap "kill -KILL $PPID" USR1; sleep 999 & echo; wait; wait'; kill -USR1 $!; ended; code wait $!`, "code 1\n"},
		// If that orphaned the command's group, the system would end the shell with SIGHUP before the guard could look.
		{"chord killed while a process is stopped", `hold 1h 'sleep 999 & kill -STOP $!; timeout 999 sh -c "echo; exec sleep 999"; true'
			kill -KILL $!; ended; code wait $!`, "code 137\n"},
		{"chord killed after a signal", `hold 1h 'sh -c "trap \"echo; exit\" TERM; timeout 999 sh -c \"echo; exec sleep 999\" & wait"; true'
			kill $!; read -r <&3; kill -KILL $!; ended; code wait $!`, "code 137\n"},
		{"TERM, then KILL", `hold 5s 'trap "echo TERM" TERM; echo; while :; do sleep 9 & wait; done'; chord del -q "$PWD"; ended; code wait $!`, "TERM\ncode 1\n"},
		{"TERM while chord is paused", `hold 4s 'trap "echo TERM; exit" TERM; echo; sleep 999 & wait'; kill -STOP $!; head -n 1 <&3; kill -CONT $!; code wait $!`, "TERM\ncode 1\n"},
		{"daemon under nested locks", `export daemon='touch detached; until [ -e finish ]; do sleep 0.02; done; echo alive'
			hold 5s 'chord lock t -- sh -c "setsid -f sh -c \"\$daemon\"; until [ -e detached ]; do sleep 0.02; done; echo; sleep 999"'
			chord del -q "$PWD"; code wait $!; touch finish; ended`, "code 1\nalive\n"},
		{"program for another platform", `printf '\177ELF\0\nexit 7' >job; chmod +x job; code chord lock "$PWD" -- ./job`, "code 126\n"},
		{"minimum hold", `for i in 1 2 3; do code chord lock p --wait 0 --min-hold 1h -- echo ran; done`, "ran\ncode 0\ncode 4\ncode 4\n"},
		{"names the holder", `hold 1m "$tree"; for w in 0 1s; do { chord lock "$PWD" --wait $w -- true 2>&1 || true; } | grep -c "sh, process $! on"; done; kill $!; ended`, "1\n2\n"},
		{"nested through another lock", `code chord lock q -- chord lock r -- chord lock q -- echo ran`, "code 4\n"},
		{"chord killed by name", `hold 1h "$tree"; killed=
			for p in $(grep -ls "^PPid:.$!$" /proc/[0-9]*/status | cut -d/ -f3) $!; do
				read -rd '' name </proc/$p/cmdline
				case $name$(</proc/$p/comm) in *chord*) killed="$killed $p" ;; esac
			done
			kill -KILL $killed; ended; code wait $!`, "code 137\n"},
		{"chord paused", `hold 4s "exec flock file sh -c '$tree'"; kill -STOP $!
			code chord lock "$PWD" -- flock -n file true; kill -CONT $!; code wait $!`, "code 0\ncode 1\n"},
	} {
		t.Run(c.name, func(t *testing.T) {
			cmd, stderr := bashScript(t, t.TempDir(), ring, prelude+c.script), new(strings.Builder)
			cmd.Stderr = stderr
			if out, err := cmd.Output(); err != nil || string(out) != c.want {
				t.Errorf("got %q and error %v, want %q\n%s", out, err, c.want, stderr)
			}
		})
	}
	// Only the foreground may change a terminal's settings.
	for _, c := range []struct{ name, script, want string }{
		{"terminal", `chord lock f -- sh -c 'stty -echo && kill -TSTP $$'; stty echo`, "exit status 0"},
		{"terminal in nested locks", `chord lock h -- chord lock i -- chord lock j -- stty -echo; stty echo`, "exit status 0"},
		{"Ctrl-C while the command has the terminal", `chord lock k -- sh -c 'stty -echo && kill -INT 0' || true`, "signal: interrupt"},
		{"Ctrl-C that the command handles", `chord lock l -- sh -c 'trap "exit 130" INT; stty -echo && kill -INT 0' || true`, "signal: interrupt"},
		{"SIGINT to chord alone", `chord lock m -- sh -c 'stty -echo && kill -INT $PPID && exec sleep 999' || true`, "exit status 0"},
		{"terminal after an outer lock is lost", `chord lock n --lease 4s -- chord lock o -- sh -c 'stty -echo; chord del n; sleep 999' || stty echo`, "exit status 0"},
	} {
		t.Run(c.name, func(t *testing.T) {
			cmd := bashScript(t, t.TempDir(), ring, c.script)
			cmd.Stdin, cmd.SysProcAttr = openTerminal(t).slave, &syscall.SysProcAttr{Setsid: true, Setctty: true}
			if out, err := cmd.CombinedOutput(); cmd.ProcessState.String() != c.want {
				t.Errorf("got %v and error %v, want %s\n%s", cmd.ProcessState, err, c.want, out)
			}
		})
	}
	// The system sends SIGHUP to the command, which has the terminal, and that orphans the group of timeout.
	t.Run("leader of the session killed", func(t *testing.T) {
		cmd := bashScript(t, t.TempDir(), ring, `exec chord lock s -- sh -c 'timeout 60 sh -c "kill -KILL $0; exec sleep 60"; true' $$`)
		terminal := openTerminal(t).slave
		cmd.Stdin, cmd.Stdout, cmd.SysProcAttr = terminal, terminal, &syscall.SysProcAttr{Setsid: true, Setctty: true}
		stderr, err := cmd.StderrPipe()
		if err := errors.Join(err, cmd.Start()); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		if out, err := io.ReadAll(stderr); err != nil || time.Since(began) > 50*time.Second {
			t.Errorf("a process has outlived chord (%v)\n%s", err, out)
		}
		if err := cmd.Wait(); cmd.ProcessState.String() != "signal: killed" {
			t.Errorf("got %v, want chord to be killed", err)
		}
	})
}
