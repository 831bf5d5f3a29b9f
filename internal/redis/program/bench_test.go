package program

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/redis/quota"
	"github.com/chordkv/chord/node"
)

// BenchmarkRun measures one program, in batches of one and of 16, including its share of the writes.
func BenchmarkRun(b *testing.B) {
	const (
		limiter = `local n = redis.call('hincrby', KEYS[1], 'n', 1) redis.call('hset', KEYS[1], 'at', ARGV[1])
			redis.call('pexpire', KEYS[1], 60000) return n`
		enqueue = `redis.call('hset', KEYS[1], 'msg', ARGV[2], 'state', 'pending') return redis.call('lpush', KEYS[2], ARGV[1])`
		dequeue = `local id = redis.call('rpop', KEYS[1]) if not id then return 0 end
			redis.call('zadd', KEYS[2], 1, id) redis.call('zrem', KEYS[2], id) return redis.call('del', ARGV[1] .. id)`
	)
	for _, w := range []struct {
		name     string
		programs func(i int) []Program
	}{
		{"counter", func(int) []Program { return []Program{lines("incr c")} }},
		{"queue", func(int) []Program { return []Program{lines("lpush q element"), lines("rpop q")} }},
		{"session", func(int) []Program { return []Program{lines("hset s user 1 seen 2", "expire s 60")} }},
		{"limiter", func(int) []Program { return []Program{steps(eval(limiter, "l", "1800000000"))} }},
		{"jobs", func(i int) []Program {
			return []Program{
				steps(eval(enqueue, fmt.Sprintf("{q}:t:%d {q}:pending", i), fmt.Sprintf("%d message", i))),
				steps(eval(dequeue, "{q}:pending {q}:active", "{q}:t:")),
			}
		}},
	} {
		var programs []Program
		for i := 0; len(programs) < 16; i++ {
			programs = append(programs, w.programs(i)...)
		}
		for i := range programs {
			programs[i].Timeout = time.Second
		}
		encoded := encodeAll(programs)
		for _, size := range []int{1, 16} {
			b.Run(fmt.Sprintf("%s/batch=%d", w.name, size), func(b *testing.B) {
				o := newOwner(b, Config{Memory: quota.NewPool(256 << 20)})
				o.sizes = collection.SizesFor(1 << 20)
				b.ReportAllocs()
				for i := 0; i < b.N; i += size {
					batch, err := o.Run(o, encoded[i%len(encoded):][:size])
					if err != nil || len(batch.Replies) != size {
						b.Fatalf("%d replies: %v", len(batch.Replies), err)
					}
					o.commit(batch)
				}
			})
		}
	}
}

// BenchmarkLeaderboard measures a ZINCRBY on 20,000 members, in batches of 20, including its share of the checkpoints.
func BenchmarkLeaderboard(b *testing.B) {
	const members = 20_000
	o := newOwner(b, Config{Memory: quota.NewPool(256 << 20), Logs: always})
	o.sizes = collection.SizesFor(1 << 20)
	var all strings.Builder
	var programs []Program
	for i := range members {
		fmt.Fprintf(&all, " 0 player%d", i)
		programs = append(programs, lines(fmt.Sprintf("zincrby scores 1 player%d", o.random.IntN(members))))
	}
	o.batch(lines("zadd scores" + all.String()))
	encoded, records, bytes := encodeAll(programs), 0, 0
	o.onPages = func(op node.Op) error {
		if !op.Reads() {
			records, bytes = records+1, bytes+len(op.Value)
		}
		return nil
	}
	b.ReportAllocs()
	b.ResetTimer()
	for i := 0; i < b.N; {
		batch, err := o.Run(o, encoded[i%(members-20):][:20])
		if err != nil {
			b.Fatal(err)
		}
		o.commit(batch)
		i, records, bytes = i+len(batch.Replies), records+1, bytes+len(batch.Writes[0].Value)
	}
	b.ReportMetric(float64(records)/float64(b.N), "records/op")
	b.ReportMetric(float64(bytes)/float64(b.N), "written-B/op")
}
