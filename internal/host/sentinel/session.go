package sentinel

import (
	"context"
	"net"
	"strings"
	"sync"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/request"
	"github.com/chordkv/chord/rpc/door"
)

const (
	// maxCommand is the size limit of a command, in bytes. Clients may not have logged in, and no command needs more.
	maxCommand = door.MaxUnauthenticated
	// maxReplies is how many bytes of replies are collected before they are sent.
	maxReplies = 64 << 10
)

// session is the state of one client connection.
type session struct {
	sentinel *Sentinel
	conn     door.Teller
	visitor  *door.Visitor
	id       int64
	parser   request.Parser
	name     string
	closes   bool

	// mu is held until the replies to commands have been queued, so that no event overtakes the confirmation of its
	// subscription.
	mu sync.Mutex
	redis.Reply
	channels, patterns []string
	listed             []Name // the names whose replicas the client has listed; see wants
}

// Session returns the session for a new connection of a door.Server.
func (s *Sentinel) Session(conn net.Conn) door.Session {
	c := &session{sentinel: s, conn: conn.(door.Teller), visitor: s.cfg.Keys.RedisVisitor(conn), id: s.lastID.Add(1)}
	c.parser.MaxBulk = maxCommand
	if c.loginOptional() {
		c.visitor.Leave() // cancels the time limit for logging in
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sessions[c] = struct{}{}
	return c
}

// loginOptional reports whether the Redis ports have a plain password. Some libraries send that password to Sentinels
// and others cannot, so both kinds are served.
func (c *session) loginOptional() bool { return c.sentinel.cfg.Keys.Password != nil }

func (c *session) authorized() bool { return c.loginOptional() || c.visitor.Known() }

// Close implements door.Session.
func (c *session) Close() {
	c.visitor.Leave()
	c.sentinel.mu.Lock()
	defer c.sentinel.mu.Unlock()
	delete(c.sentinel.sessions, c)
}

// Serve implements door.Session.
func (c *session) Serve(ctx context.Context, in []byte, r *door.Run) (taken int) {
	select {
	case <-c.sentinel.resolved:
	case <-ctx.Done():
		r.Close = true // some libraries give up after a null reply, but all try the next Sentinel after a disconnect
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	defer c.flush()
	defer c.parser.Release()
	for !c.closes && len(c.Out) < maxReplies {
		n, err := c.parser.Next(in[taken:])
		switch {
		case err != nil:
			c.abort("ERR " + err.Error())
		case n > maxCommand, c.parser.Skip > 0, n == 0 && len(in)-taken > maxCommand:
			c.abort("ERR Protocol error: the command is too long for a Sentinel")
		case n == 0:
			r.Need = c.parser.Need
			return taken
		case len(c.parser.Args) > 0:
			c.run(c.parser.Args)
		}
		taken += n
	}
	r.Close = c.closes
	return taken
}

// abort replies with an error and closes the connection.
func (c *session) abort(text string) {
	c.Fail(redis.Error(text))
	c.closes = true
}

// flush queues the replies. The caller holds mu.
func (c *session) flush() {
	if len(c.Out) > 0 {
		c.conn.Tell(door.NewNotice(c.Out))
	}
	c.Reply = redis.Reply{RESP3: c.RESP3}
}

// command describes a command or a subcommand.
type command struct {
	minArgs, maxArgs int // not counting the name
	run              func(c *session, args []string)
	beforeLogin      bool
	whileSubscribed  bool // allowed for a RESP2 subscriber
}

// many stands for any number of arguments.
const many = maxCommand

var commands = map[string]command{
	"auth":         {minArgs: 1, maxArgs: 2, run: (*session).auth, beforeLogin: true},
	"hello":        {maxArgs: many, run: (*session).hello, beforeLogin: true},
	"quit":         {maxArgs: many, run: (*session).quit, beforeLogin: true, whileSubscribed: true},
	"ping":         {maxArgs: 1, run: (*session).ping, whileSubscribed: true},
	"client":       {minArgs: 1, maxArgs: many, run: withSubcommands("client", clientCommands)},
	"sentinel":     {minArgs: 1, maxArgs: many, run: withSubcommands("sentinel", sentinelCommands)},
	"info":         {maxArgs: many, run: (*session).info},
	"role":         {run: (*session).role},
	"subscribe":    {minArgs: 1, maxArgs: many, run: (*session).subscribe, whileSubscribed: true},
	"psubscribe":   {minArgs: 1, maxArgs: many, run: (*session).psubscribe, whileSubscribed: true},
	"unsubscribe":  {maxArgs: many, run: (*session).unsubscribe, whileSubscribed: true},
	"punsubscribe": {maxArgs: many, run: (*session).punsubscribe, whileSubscribed: true},
}

// run executes one command.
func (c *session) run(words [][]byte) {
	args := make([]string, len(words))
	for i, word := range words {
		args[i] = string(word)
	}
	name := strings.ToLower(args[0])
	cmd, known := commands[name]
	switch {
	case !known:
		c.Fail(redis.Error("ERR unknown command '" + excerpt(args[0]) + "'; this is a Sentinel port, and data is served on the --resp-single port"))
	case !cmd.beforeLogin && !c.authorized():
		c.Fail(errNoAuth)
	case !cmd.whileSubscribed && c.subscribedInRESP2():
		c.Fail(redis.Error("ERR Can't execute '" + name + "': only (P)SUBSCRIBE / (P)UNSUBSCRIBE / PING / QUIT are allowed in this context"))
	default:
		cmd.call(c, name, args[1:])
	}
}

func (cmd command) call(c *session, name string, args []string) {
	if len(args) < cmd.minArgs || len(args) > cmd.maxArgs {
		c.Fail(redis.WrongArity(name))
		return
	}
	cmd.run(c, args)
}

// withSubcommands returns the implementation of a command whose first argument selects a subcommand.
func withSubcommands(parent string, table map[string]command) func(*session, []string) {
	return func(c *session, args []string) {
		name := strings.ToLower(args[0])
		cmd, known := table[name]
		if !known {
			text := "ERR unknown subcommand '" + excerpt(args[0]) + "'"
			if name == "failover" {
				text += "; failover is automatic; use 'chord drain' before maintenance"
			}
			c.Fail(redis.Error(text))
			return
		}
		cmd.call(c, parent+"|"+name, args[1:])
	}
}

// excerpt shortens a client's text for an error reply.
func excerpt(text string) string { return redis.Excerpt([]byte(text), 128) }

// texts appends bulk strings.
func (c *session) texts(list ...string) {
	for _, text := range list {
		c.Text(text)
	}
}
