package program

import (
	"fmt"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/redis/quota"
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
