package lua

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"testing"
)

// A machine reuses the tables KEYS and ARGV, so whatever one script does to them must be invisible to the next.
func TestReusedListsStartFresh(t *testing.T) {
	const (
		spoil = `for _, t in ipairs{KEYS, ARGV} do
			t.field, t[0], t[-1], t[#t + 3], t[true] = 1, 2, 3, 4, 5
			for i = 1, tonumber(ARGV[1]) do table.insert(t, 'more') end
			setmetatable(t, {__index = function() return 'inherited' end})
		end`
		describe = `local n = 0
		for _ in pairs(KEYS) do n = n + 1 end
		for _ in pairs(ARGV) do n = n + 1 end
		table.insert(ARGV, 'last')
		return n .. ' ' .. #KEYS .. ' ' .. table.concat(ARGV) .. ' ' .. tostring(KEYS[#KEYS + 3] or getmetatable(ARGV))`
	)
	m, s := newMachine(), New()
	s.Resume() // a script that runs holds a CPU
	execute := func(source string, keys, args [][]byte) string {
		p, err := Compile([]byte(source))
		if err != nil {
			t.Fatal(err)
		}
		*m.spare = run{Context: context.Background(), code: p.code.Load(), steps: maxSteps, bytes: maxBytes, timing: timing{deadline: NoDeadline{}, scripts: s}}
		defer m.reset()
		return string(m.run(m.spare, p, Call{Keys: keys, Args: args, RESP: 2}, nil))
	}
	for _, inserts := range []string{"0", "2", "100"} {
		for _, n := range []int{0, 1, shortList, shortList + 1} {
			items := slices.Repeat([][]byte{[]byte("x")}, n)
			if got := execute(spoil, items, append([][]byte{[]byte(inserts)}, items...)); got != "$-1\r\n" {
				t.Fatalf("got %q", got)
			}
			want := fmt.Sprintf("%d %d %slast nil", 2*n, n, bytes.Join(items, nil))
			if got := execute(describe, items, items); got != fmt.Sprintf("$%d\r\n%s\r\n", len(want), want) {
				t.Errorf("%d items after %s inserts: got %q, want %q", n, inserts, got, want)
			}
		}
	}
}

func TestCommandMayKeepArguments(t *testing.T) {
	s := New()
	p, err := s.Load([]byte(`redis.call('a', 1.5, 'b') redis.call('c', -0.0000012345678901234567)`))
	if err != nil {
		t.Fatal(err)
	}
	var kept [][][]byte
	s.Run(context.Background(), nil, p, Call{RESP: 2, Command: func(out []byte, _ int, args [][]byte) []byte {
		kept = append(kept, args)
		return append(out, ":1\r\n"...)
	}})
	if got, want := fmt.Sprintf("%s", kept), "[[a 1.5 b] [c -0.0000012345678901234567]]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
