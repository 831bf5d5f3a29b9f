package sentinel

import (
	"errors"
	"strings"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/lua"
	"github.com/chordkv/chord/rpc/door"
)

// redisVersion is the version that the data ports report too.
const redisVersion = lua.Version

const (
	errNoAuth     redis.Error = "NOAUTH Authentication required."
	errWrongPass  redis.Error = "WRONGPASS invalid username-password pair or user is disabled."
	errNoPassword redis.Error = "ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?"
)

var clientCommands = map[string]command{
	"id":      {run: func(c *session, _ []string) { c.Integer(c.id) }},
	"setinfo": {minArgs: 2, maxArgs: 2, run: func(c *session, _ []string) { c.OK() }}, // only CLIENT LIST would show it

	// valkey-go and rueidis enable tracking on every connection. A Sentinel has no keys to invalidate.
	"tracking": {minArgs: 1, maxArgs: 2, run: func(c *session, _ []string) { c.OK() }},
	"setname":  {minArgs: 1, maxArgs: 1, run: (*session).setName},
	"getname":  {run: (*session).getName},
}

func (c *session) setName(args []string) {
	c.name = args[0]
	c.OK()
}

func (c *session) getName([]string) {
	if c.name == "" {
		c.Null()
		return
	}
	c.Text(c.name)
}

func (c *session) ping(args []string) {
	switch {
	case c.subscribedInRESP2():
		c.Array(2)
		c.texts("pong", strings.Join(args, ""))
	case len(args) == 1:
		c.Text(args[0])
	default:
		c.Status("PONG")
	}
}

func (c *session) quit([]string) {
	c.OK()
	c.closes = true
}

// login checks credentials as the data ports do.
func (c *session) login(user, password string) error {
	if !c.visitor.Asked() {
		if user != door.AnyName {
			return errWrongPass
		}
		return nil
	}
	err := c.visitor.Login(user, password)
	switch {
	case errors.Is(err, door.ErrWrongPassword):
		return errWrongPass
	case err != nil:
		return redis.Error("WRONGPASS " + err.Error())
	}
	return nil
}

func (c *session) auth(args []string) {
	if len(args) == 1 && !c.visitor.Asked() {
		c.Fail(errNoPassword)
		return
	}
	if len(args) == 1 {
		args = []string{door.AnyName, args[0]}
	}
	if err := c.login(args[0], args[1]); err != nil {
		c.Fail(err)
		return
	}
	c.OK()
}

func (c *session) hello(args []string) {
	if err := c.negotiate(args); err != nil {
		c.Fail(err)
		return
	}
	protocol := int64(2)
	if c.RESP3 {
		protocol = 3
	}
	c.Map(6)
	c.texts("server", "redis", "version", redisVersion, "proto")
	c.Integer(protocol)
	c.Text("id")
	c.Integer(c.id)
	c.texts("mode", "sentinel", "modules")
	c.Array(0)
}

// negotiate applies the arguments of HELLO.
func (c *session) negotiate(args []string) error {
	resp3, name := c.RESP3, c.name
	if len(args) > 0 {
		if args[0] != "2" && args[0] != "3" {
			return redis.Error("NOPROTO unsupported protocol version")
		}
		resp3, args = args[0] == "3", args[1:]
	}
	for len(args) > 0 {
		switch {
		case strings.EqualFold(args[0], "auth") && len(args) >= 3:
			if err := c.login(args[1], args[2]); err != nil {
				return err
			}
			args = args[3:]
		case strings.EqualFold(args[0], "setname") && len(args) >= 2:
			name, args = args[1], args[2:]
		default:
			return redis.Error("ERR Syntax error in HELLO option '" + excerpt(args[0]) + "'")
		}
	}
	if !c.authorized() {
		return errNoAuth
	}
	c.RESP3, c.name = resp3, name
	return nil
}
