package resp

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/internal/testutil/testtier"
)

// There are three ways to carry out a command: as a single operation of the ring, as a change of the value, and as one
// of several changes that are one write. All do the same.
func TestWaysAreTheSame(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) { // time stands still
		for seed := range testtier.Pick[uint64](1, 3) {
			waysAreTheSame(t, seed)
		}
	})
}

func waysAreTheSame(t *testing.T, seed uint64) {
	p := doortest.New(t)
	slow := newDoor(t, p, Config{})
	for name, cmd := range slow.commands {
		if cmd.ParseOp != nil {
			c := *cmd
			c.ParseOp = nil
			slow.commands[name] = &c
		}
	}
	operation, change, txnKeys := newDoor(t, p, Config{}).talk(t), slow.talk(t), newDoor(t, p, Config{}).talk(t)
	change.say("select 1\r\n")
	txnKeys.say("select 2\r\n")
	r := rand.New(rand.NewPCG(seed, 0))
	for range 300 {
		const left = "mget a b c\r\npttl a\r\npttl b\r\npttl c\r\n"
		var lines, one, two string
		for range 1 + r.IntN(6) {
			line := randomCommand(r)
			lines += line
			one += operation.send(line)
			two += change.send(line)
		}
		one, two = one+operation.send(left), two+change.send(left)
		if three := txnKeys.send(lines) + txnKeys.send(left); one != two || one != three {
			t.Fatalf("seed %d:\n%s\nas operations:\n%s\nas changes:\n%s\ntogether:\n%s", seed, lines, one, two, three)
		}
	}
}

func randomCommand(r *rand.Rand) string {
	values := []string{"0", "-1", "7", "007", "+5", "9223372036854775807", "-9223372036854775808", "x", `""`, "1.5", "1000"}
	lines := []string{
		"set K V", "set K V nx", "set K V xx", "set K V ex V", "set K V px V xx", "set K V pxat V", "set K V exat V get", "setnx K V", "setex K V V",
		"psetex K V V", "mset K V K V", "append K V", "incr K", "decr K", "incrby K V", "decrby K V", "del K K", "unlink K", "set K V keepttl",
		"expire K V", "pexpire K V", "expireat K V", "pexpireat K V", "expire K V nx", "expire K V gt", "get K", "exists K K", "persist K", "getdel K",
		"strlen K", "pttl K", "mget K K K", "getex K persist", "setrange K 3 V", "incrbyfloat K V", "set K V ifeq V", "delifeq K V", "type K",
	}
	words := strings.Fields(lines[r.IntN(len(lines))])
	for i, w := range words {
		switch w {
		case "K":
			words[i] = string(rune('a' + r.IntN(3)))
		case "V":
			words[i] = values[r.IntN(len(values))]
		}
	}
	return strings.Join(words, " ") + "\r\n"
}
