package program

import (
	"fmt"
	"strings"
	"testing"
	"unsafe"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/redis/quota"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
)

// smallBudget is the budget for reads of a server with 1 GiB of memory and an in-memory store.
const smallBudget = 128 << 20

func (o *owner) store(keys int, value []byte) (names []string) {
	for i := range keys {
		names = append(names, fmt.Sprintf("{q}:emails:%d", i))
		o.records[names[i]] = node.Result{Found: true, Value: value, Size: len(value)}
	}
	return names
}

// The quick tier divides both the keys and the budget.
func TestLargeTransactions(t *testing.T) {
	scale := testtier.Pick(20, 1)
	keys := 200_000 / scale
	for name, program := range map[string]func(o *owner, names []string) Program{
		"DEL":   func(_ *owner, names []string) Program { return lines("del " + strings.Join(names, " ")) },
		"MULTI": func(_ *owner, names []string) Program { return each("del %s", names) },
		"script": func(o *owner, names []string) Program {
			for i := 0; i < len(names); i += 1000 {
				o.batch(lines("rpush {q}:done " + strings.Join(names[i:i+1000], " ")))
			}
			return steps(eval(`for _, k in ipairs(redis.call('lrange', KEYS[1], 0, -1)) do redis.call('del', k) end
				return redis.call('del', KEYS[1])`, "{q}:done", ""))
		},
	} {
		t.Run(name, func(t *testing.T) {
			memory := quota.NewPool(smallBudget / scale)
			o := newOwner(t, Config{Memory: memory})
			o.sizes = collection.SizesFor(1 << 20)
			reply := o.batch(program(o, o.store(keys, make([]byte, 1000))))[0]
			if !reply.Wrote || len(o.records) > 0 || memory.Used() != 0 {
				t.Errorf("%.100s; %d records remain, and %d bytes are charged", show(reply.Value), len(o.records), memory.Used())
			}
		})
	}
	t.Run("TTLs", func(t *testing.T) {
		o := newOwner(t, Config{Memory: quota.NewPool(smallBudget)})
		names := o.store(1000, make([]byte, 50_000))
		o.expect(strings.TrimSpace(strings.Repeat(":1 ", len(names))), each("expire %s 60", names))
		if o.records[names[999]].Expires == 0 {
			t.Error("the last key has no TTL")
		}
	})
}

// Deleted keys take little of the budget, but the owner's commit of too many would exhaust a small server's memory.
func TestTooManyKeysAreRefused(t *testing.T) {
	const most = 5000
	o := newOwner(t, Config{Memory: quota.NewPool(most * poolBytesPerKey)})
	o.sizes = collection.SizesFor(1 << 20)
	names := o.store(most+1, []byte("v"))
	o.expect("failed: "+quota.ErrTooLarge.Error(), lines("del "+strings.Join(names, " ")))
	o.expect(":5000", lines("del "+strings.Join(names[:most], " ")))
}

// each returns a program with one command for each name.
func each(format string, names []string) (p Program) {
	for _, name := range names {
		p.Steps = append(p.Steps, command(fmt.Sprintf(format, name)))
	}
	return p
}

// Keys whose state has been shed behave like any others.
func TestUseOfShedKeys(t *testing.T) {
	o := newOwner(t, Config{})
	o.sizes = collection.SizesFor(1 << 20)
	names := o.store(2*manyKeys, []byte("old"))
	all, a, b, c := strings.Join(names, " "), names[len(names)-1], names[len(names)-2], names[len(names)-3]

	o.expect("failed: "+node.ErrApart.Error(), lines("del "+all, "get {other}key"))
	o.expect("-"+string(ErrReservedKey), lines("del "+all+" \x00chord.key"))
	if len(o.records) != len(names) {
		t.Fatalf("%d keys remain after the failures", len(o.records))
	}
	o.expect(":512 $-1 :3 :1 :1 :0", lines("del "+all+" "+a, "get "+a, "append "+b+" new", "incr "+c, "del "+c, "del {q}:missing"))
	if len(o.records) != 1 || string(o.records[b].Value) != "new" {
		t.Errorf("%d keys remain, and the rewritten one is %q", len(o.records), o.records[b].Value)
	}

	o.store(len(names), []byte("old"))
	replies := o.batch(lines("del "+all), lines("del "+a, "exists "+b))
	if len(replies) == 2 && (replies[1].Wrote || show(replies[1].Value) != ":0 :0") || len(o.records) > 0 {
		t.Errorf("got %+v, and %d keys remain", replies, len(o.records))
	}
}

func TestChargesCoverSizes(t *testing.T) {
	if size := unsafe.Sizeof(state{}); size > stateBytes {
		t.Errorf("a state has %d bytes", size)
	}
	if size := unsafe.Sizeof(node.Op{}); size > opBytes {
		t.Errorf("an operation has %d bytes", size)
	}
}
