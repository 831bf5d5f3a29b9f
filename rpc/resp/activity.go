package resp

import (
	"bytes"
	"strings"
	"time"

	"github.com/chordkv/chord/internal/activity"
	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/rpc/door"
)

// finish records a command that has run outside the pipeline. took must not include the time that it was blocked. args
// may be nil if they are no longer available.
func (s *session) finish(cmd *command, args [][]byte, took time.Duration, how door.Failure, reply []byte) {
	s.door.stats.count(cmd, took, how, reply)
	now := time.Now()
	batch := s.door.activity.Finished(activity.Redis, activity.One(cmd.countsAsWrite(), isErrorReply(reply)), took, now)
	use := func(name []byte) {
		batch.Key(activity.Key{Database: s.db, Name: name, SingleShard: door.SingleShard(s.db)})
	}
	switch keys := cmd.Keys; {
	case args == nil, cmd.Flags&redis.PubSub != 0:
	case cmd.Flags&redis.MovableKeys != 0:
		for _, key := range cmd.keysIn(args) {
			use(key)
		}
	case keys.Step > 0: // as keysIn, but without an allocation
		for i := keys.First; i <= (keys.Last+len(args))%len(args); i += keys.Step {
			use(args[i])
		}
	}
	if cmd.Name == "exec" { // as in Redis, the queued commands are recorded instead
		return
	}
	if batch.Slow() {
		s.describe(&batch, cmd, args, now)
	}
	if s.door.slowlog.wants(took) {
		s.door.slowlog.add(s.origin(), cmd, args, took, now)
	}
}

// track reports the commands of a pipeline, which are timed together, to chord top and the slow log.
func (p *pipeline) track(s *session, commands activity.Ops, took time.Duration, now time.Time) {
	batch := s.door.activity.Finished(activity.Redis, commands, took, now)
	for i := range p.steps {
		if whole := p.steps[i].whole; whole != nil {
			for _, key := range whole.keys {
				batch.Stored(key)
			}
		} else {
			batch.Stored(p.ops[i].Key)
		}
	}
	if batch.Slow() {
		c := p.likelySlowest()
		s.describe(&batch, c.cmd, c.args, now)
	}
	if s.door.slowlog.wants(took) {
		from := s.origin()
		for i := range p.calls {
			if c := &p.calls[i]; c.cmd != nil && !s.door.slowlog.add(from, c.cmd, c.args, took, now) {
				break
			}
		}
	}
}

// countsAsWrite reports whether a command may modify keys. Scripts have movable keys, but no flag for writing.
func (c *command) countsAsWrite() bool {
	return c.Flags&redis.Write != 0 || c.Flags&(redis.MovableKeys|redis.ReadOnly) == redis.MovableKeys
}

// likelySlowest returns the first command that is not of constant cost, or else the first command.
func (p *pipeline) likelySlowest() (first *call) {
	for i := range p.calls {
		switch c := &p.calls[i]; {
		case c.cmd == nil:
		case c.cmd.Flags&redis.Fast == 0 && c.cmd.ParseOp == nil:
			return c
		case first == nil:
			first = c
		}
	}
	return first
}

// label attributes a call to a command, if the command has added one to a pipeline that had that many calls before.
func (p *pipeline) label(before int, cmd *command, args [][]byte) {
	if len(p.calls) <= before {
		return
	}
	if c := &p.calls[len(p.calls)-1]; c.args == nil {
		c.cmd, c.args = cmd, p.keep(args)
	}
}

func (s *session) describe(batch *activity.Batch, cmd *command, args [][]byte, now time.Time) {
	name, shown := withoutSecrets(cmd, args)
	batch.Describe(s.origin(), now, name, shown)
}

func (s *session) origin() activity.Origin {
	return activity.Origin{Database: s.db, Client: s.client.conn.RemoteAddr(), ClientName: s.client.get().name}
}

var redacted = [][]byte{[]byte("(redacted)")}

// withoutSecrets returns what may be stored of a command, in the form that activity.Command.SetArgs takes.
func withoutSecrets(cmd *command, args [][]byte) (name string, shown [][]byte) {
	switch {
	case args == nil:
		return cmd.Name, nil
	case cmd.Name == "auth":
		return "AUTH", redacted
	case cmd.Name == "hello" && len(args) > 2:
		return "HELLO", redacted
	case strings.HasPrefix(cmd.Name, "command|getkeys") && len(args) > 3: // the arguments may be those of AUTH
		return "", append(args[:3:3], redacted...)
	case cmd.Name == "config|set": // applications set requirepass and masterauth, although that fails
		shown = append(shown, args...)
		for i := 3; i < len(args); i += 2 {
			if !bytes.HasPrefix(bytes.ToLower(args[i-1]), []byte("slowlog-")) {
				shown[i] = redacted[0]
			}
		}
		return "", shown
	}
	return "", args
}
