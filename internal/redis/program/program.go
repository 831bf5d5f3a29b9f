package program

import (
	"encoding/binary"
	"math"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/redis/stream"
	"github.com/chordkv/chord/node"
)

// Program is a sequence of steps on the keys of one hash tag, or on one key without a tag. Its steps take effect
// together. If the program fails as a whole, none of them does.
type Program struct {
	// Rights holds the client's permissions, as [Config.Rights] decodes them. If it is empty, everything is allowed.
	Rights []byte
	// Timeout limits how long the program may run, including its reads. 0 disables the limit.
	Timeout time.Duration
	// ReplyLimit limits the total size of the replies, in bytes. 0 means [MaxReplyBytes], which it cannot exceed.
	ReplyLimit int
	// ReadLimit makes the program fail with [ErrReplyTooLarge] as soon as it has read more bytes of pages. It keeps an
	// attempt cheap whose replies would probably exceed ReplyLimit. 0 disables the limit.
	ReadLimit int
	// StreamNodeEntries is the stream-node-max-entries of the server that sends the program. 0 means the default.
	StreamNodeEntries int
	// Yields makes the program fail with [ErrReserved] if it uses elements that [Config.Reserved] keeps for blocked
	// clients. Commands that only add elements never fail that way.
	Yields bool
	// Watch lists the keys that must not have changed. If one has, the program fails with [ErrChanged].
	Watch []Watch
	Steps []Step
}

// MaxReplyBytes limits the replies of one program. A program that exceeds it fails with [ErrReplyTooLarge].
const MaxReplyBytes = 32 << 20

// Watch is the state of a key at the time of WATCH.
type Watch struct {
	Key     []byte // including its database prefix
	Found   bool
	Version node.Version
}

// Kind is the type of a [Step].
type Kind uint8

const (
	// Command runs any command of package redis. Args holds the whole command, including its name. A blocking command
	// does not wait. In a single-shard database, the command may also be KEYS, SCAN, DBSIZE or RANDOMKEY.
	Command Kind = iota
	// Part runs one key's share of a command that has a ParseKey. Name is the command's name, and Args holds what
	// [redis.Command.EachKey] passes for that key. The caller combines the replies with a [redis.Merger].
	Part
	// Script runs a Lua script. Name is its SHA-1 in lowercase hexadecimal, Keys is KEYS, and Args is ARGV.
	Script
	// Attempt tries a command that has a ParseBlocking. Args holds the whole command, including its name. Keys lists
	// the keys to try, in order. The reply is empty if none of them has an element. For a command that has a
	// ParseStreamRead, see [redis.StreamRead.Resume] and [redis.StreamRead.Check].
	Attempt
	// Check is like Attempt, but pops nothing. Its reply is empty unless one of the keys has the wrong type.
	Check
	kinds
)

// Step is one command of a program, and produces one reply.
type Step struct {
	Kind   Kind
	RESP3  bool   // the protocol version of the reply
	Prefix string // the key prefix of the client's database; keys in Keys and Args do not include it
	Name   string
	Keys   [][]byte
	Args   [][]byte

	// Source is the text of a script. It may be nil, in which case the program fails with [ErrNoSource] unless the
	// owner has the script in its cache.
	Source   []byte
	ReadOnly bool   // a script may not call commands that write, and no command runs its [redis.Command.Cache]
	Tracked  bool   // a script reports [Result.Undeclared], unless the owner runs an earlier release
	Seed     uint32 // seeds the script's math.random

	// Ticket identifies the blocked client of an Attempt or a Check to [Config.Turn]. It may be empty.
	Ticket []byte
}

// format is the first byte of a program.
const format = 1

// The bits that accompany a step's kind in its first byte.
const (
	flagRESP3 = 0x10 << iota
	flagReadOnly
	flagSource
	flagYields // of the program; earlier releases ignore it
	kindMask   = flagRESP3 - 1
)

// trackedBit is the position of Step.Tracked in the number that holds a script's seed. Earlier releases ignore it.
const trackedBit = 32

// Encode returns the program as the value of a [node.OpProgram]. The result does not alias the program.
func (p *Program) Encode() []byte {
	b := append(make([]byte, 0, p.size()), format)
	b = appendBytes(b, p.Rights)
	b = binary.AppendUvarint(b, uint64(max(p.Timeout, 0)))
	b = binary.AppendUvarint(b, uint64(max(p.ReplyLimit, 0)))
	b = binary.AppendUvarint(b, uint64(max(p.ReadLimit, 0)))
	b = binary.AppendUvarint(b, uint64(max(p.StreamNodeEntries, 0)))
	b = binary.AppendUvarint(b, uint64(len(p.Watch)))
	for _, w := range p.Watch {
		b = append(appendBytes(b, w.Key), flag(w.Found, 1))
		b = binary.AppendUvarint(binary.AppendUvarint(b, w.Version.Time), w.Version.Origin)
	}
	b = binary.AppendUvarint(b, uint64(len(p.Steps)))
	for i := range p.Steps {
		s := &p.Steps[i]
		b = append(b, byte(s.Kind)|flag(s.RESP3, flagRESP3)|flag(s.ReadOnly, flagReadOnly)|flag(s.Source != nil, flagSource))
		b[len(b)-1] |= flag(p.Yields, flagYields)
		b = appendList(appendList(appendBytes(appendBytes(b, s.Prefix), s.Name), s.Keys), s.Args)
		if s.Kind == Script {
			b = binary.AppendUvarint(b, uint64(s.Seed)|uint64(flag(s.Tracked, 1))<<trackedBit)
		} else if s.Kind == Attempt || s.Kind == Check {
			b = appendBytes(b, s.Ticket)
		}
		if s.Source != nil {
			b = appendBytes(b, s.Source)
		}
	}
	return b
}

// size estimates the length of the encoding, so that Encode rarely allocates twice.
func (p *Program) size() int {
	n := 20 + len(p.Rights)
	for _, w := range p.Watch {
		n += 24 + len(w.Key)
	}
	for i := range p.Steps {
		s := &p.Steps[i]
		n += 16 + len(s.Prefix) + len(s.Name) + len(s.Source) + len(s.Ticket)
		for _, list := range [][][]byte{s.Keys, s.Args} {
			for _, b := range list {
				n += 3 + len(b)
			}
		}
	}
	return n
}

// minStepBytes is the length of the shortest encoding of a step.
const minStepBytes = 6

// decode is the inverse of Encode. The program aliases b, and its lists of keys and arguments are appended to lists.
func (p *Program) decode(b []byte, lists *[][]byte) error {
	d := decoder{rest: b}
	if d.byte() != format {
		return ErrMalformed
	}
	p.Rights, p.Timeout = d.bytes(), time.Duration(d.number())
	p.ReplyLimit = int(min(d.number(), MaxReplyBytes))
	p.ReadLimit = int(min(d.number(), math.MaxInt32))
	p.StreamNodeEntries = int(min(d.number(), stream.MaxNodeEntries))
	p.Watch, p.Steps = p.Watch[:0], p.Steps[:0]
	for n := d.count(); n > 0 && !d.failed; n-- {
		w := Watch{Key: d.bytes(), Found: d.byte() != 0}
		w.Version = node.Version{Time: d.number(), Origin: d.number()}
		p.Watch = append(p.Watch, w)
	}
	steps := d.count()
	p.Steps = slices.Grow(p.Steps, min(steps, len(d.rest)/minStepBytes))
	for ; steps > 0 && !d.failed; steps-- {
		first := d.byte()
		p.Yields = first&flagYields != 0
		s := Step{Kind: Kind(first & kindMask), RESP3: first&flagRESP3 != 0, ReadOnly: first&flagReadOnly != 0}
		if len(p.Steps) < cap(p.Steps) { // the step of an earlier program usually has the same strings
			earlier := &p.Steps[:len(p.Steps)+1][len(p.Steps)]
			s.Prefix, s.Name = earlier.Prefix, earlier.Name
		}
		if n := len(p.Steps); n > 0 && s.Name == "" { // consecutive steps usually have the same strings too
			s.Prefix, s.Name = p.Steps[n-1].Prefix, p.Steps[n-1].Name
		}
		s.Prefix, s.Name, s.Keys, s.Args = d.text(s.Prefix), d.text(s.Name), d.list(lists), d.list(lists)
		if s.Kind == Script {
			n := d.number()
			s.Seed, s.Tracked = uint32(n), n>>trackedBit&1 != 0
		} else if s.Kind == Attempt || s.Kind == Check {
			s.Ticket = d.bytes()
		}
		if first&flagSource != 0 {
			s.Source = d.bytes()
		}
		if s.Kind >= kinds || !validPrefix(s.Prefix) || s.Kind != Script && len(s.Args) == 0 {
			return ErrMalformed
		}
		p.Steps = append(p.Steps, s)
	}
	if p.Timeout < 0 {
		return ErrMalformed
	}
	return d.end()
}
