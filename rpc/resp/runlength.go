package resp

import (
	"strings"
	"time"

	"github.com/chordkv/chord/rpc/door"
)

// A run is the commands that are executed together, before their replies are sent. Each run takes at least one commit,
// so a long pipeline needs long runs. The size of the commands is known. The size of their replies and their duration
// are not, so they are predicted: from the command if its reply is always short, and otherwise from the previous run.
// A wrong prediction costs only time, because the actual bytes are limited too; see overflow.go.

// Limits on a run.
const (
	maxRun      = 1024
	maxRunBytes = 1 << 20
	// maxContendedRun keeps a run of small writes within quota.Allowance while other clients are waiting for memory.
	maxContendedRun = 48
)

// A run may have stretchFactor times as many commands with unknown replies as door.Run.Enough allows, if the previous
// run of the same pipeline had at least stretchSample of them, and their average was cheap.
const (
	stretchFactor = 8
	stretchSample = 32
	cheapReply    = 2 << 10 // bytes
	cheapDuration = time.Millisecond
)

// briefWrites lists the writes that run as programs, take about constant time, and reply with a number or a word.
var briefWrites = strings.Fields(`hset hmset hsetnx hsetex hdel hincrby hincrbyfloat lpush rpush lpushx rpushx lset sadd srem
	zadd zincrby zrem xadd xack xdel pfadd setbit incrbyfloat expire pexpire expireat pexpireat persist`)

// takesMore reports whether the current run may take another command.
func (s *session) takesMore(r *door.Run) bool {
	p := s.pipeline
	waits := s.waits != nil || p.blocked != nil
	if s.closes || waits || r.Skip != 0 || len(p.calls) >= maxRun || p.size >= maxRunBytes {
		return false
	}
	if len(p.calls) == maxContendedRun && s.Memory.Contended() {
		return false
	}
	reads := p.reads
	if s.stretched {
		reads /= stretchFactor
	}
	p.sampled = p.reads
	return !r.Enough(reads, s.replyBytes())
}

// predict decides the length of the next run, when the current one has its replies.
func (s *session) predict() {
	p := s.pipeline
	s.stretched = p.sampled >= stretchSample && p.continues && p.renewed == nil &&
		len(s.Out) <= p.sampled*cheapReply && time.Since(p.began) <= time.Duration(p.sampled)*cheapDuration
	p.sampled, p.continues = 0, false
}
