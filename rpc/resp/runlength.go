package resp

import (
	"math/bits"
	"strings"

	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/internal/redis/dump"
	"github.com/chordkv/chord/internal/redis/quota"
	"github.com/chordkv/chord/rpc/door"
)

// A run is the commands that are executed together, before their replies are sent. Each run takes at least one commit,
// so a long pipeline needs long runs. The size of the commands is known. The size of their replies and their duration
// are not, unless a command's reply is always short. A run with more such unknowns than door.Run.Enough allows is wide,
// and its steps get tight limits; see wide.go. Its length is predicted from the previous run.

// Limits on a run.
const (
	maxRun      = 1024
	maxRunBytes = 1 << 20
	// maxContendedRun keeps a run of small writes within quota.Allowance while other clients are waiting for memory.
	maxContendedRun = 48
)

// narrowAfterSlow is how many full runs stay narrow after a wide one has run out of time.
const narrowAfterSlow = 64

// bulkyWrites lists the commands that can write a large value however short they are. Each counts as bulkyBytes.
var bulkyWrites = strings.Fields(`copy rename renamenx setrange bitop pfmerge sdiffstore sinterstore sunionstore zdiffstore
	zinterstore zunionstore zrangestore`)

const bulkyBytes = 4 << 10

// briefWrites lists the writes that run as programs, take about constant time, and reply with a number or a word.
var briefWrites = strings.Fields(`hset hmset hsetnx hsetex hdel hincrby hincrbyfloat lpush rpush lpushx rpushx lset sadd srem
	zadd zincrby zrem xadd xack xdel pfadd setbit incrbyfloat expire pexpire expireat pexpireat persist`)

// hiddenBytes estimates how much more a command writes than its arguments contain.
func hiddenBytes(cmd *command, args [][]byte) int {
	switch {
	case cmd.bulky:
		return bulkyBytes
	case cmd.Name == "restore" && len(args[3]) < maxRunBytes: // the payload may be compressed
		return max(dump.Size(args[3], maxRunBytes)-len(args[3]), 0)
	}
	return 0
}

// takesMore reports whether the current run may take another command.
func (s *session) takesMore(r *door.Run) bool {
	p := s.pipeline
	waits := s.waits != nil || p.blocked != nil
	if s.closes || waits || r.Skip != 0 || len(p.calls)-p.nested >= maxRun || p.size >= maxRunBytes {
		return false
	}
	if p.charged >= load.TimeSlice {
		return false
	}
	if len(p.calls) >= maxContendedRun && !p.long {
		if p.long = !s.Memory.Contended(); !p.long {
			return false
		}
	}
	if !p.wide && !r.Enough(p.reads, s.replyBytes()) {
		return true
	}
	if r.Enough(0, s.replyBytes()) || p.reads >= min(quota.Width(1<<s.replyBits), maxRun) {
		return false
	}
	if s.narrowRuns > 0 {
		s.narrowRuns--
		return false
	}
	if !p.wide {
		_, divisible := s.client.conn.(replySender)
		p.wide = divisible && s.door.atOwner() && !s.Memory.Contended()
	}
	return p.wide
}

// predict notes the size of the replies to the pipeline's commands, which decides the length of the next run.
func (s *session) predict(bytes int) {
	if reads := s.pipeline.reads; reads > 0 {
		s.replyBits = uint8(bits.Len(uint(min(bytes/reads, maxRunBytes))))
	}
}
