package redis

import (
	"cmp"
	"strings"

	"github.com/chordkv/chord/internal/contract/feed"
	"github.com/chordkv/chord/internal/redis/stream"
)

// secondKey is the key of a subcommand.
var secondKey = KeySpec{2, 2, 1}

// groupCommands are the subcommands of XGROUP.
var groupCommands = []Command{
	{
		Name: "xgroup|create", Syntax: "key group id|$ [MKSTREAM] [ENTRIESREAD entries-read]", Arity: -5, Flags: Write | DenyOOM, Keys: secondKey,
		Group: "stream", Since: "5.0.0", ParseTxn: createGroup,
	},
	{
		Name: "xgroup|setid", Syntax: "key group id|$ [ENTRIESREAD entries-read]", Arity: -5, Flags: Write, Keys: secondKey,
		Group: "stream", Since: "5.0.0", ParseTxn: moveGroup,
	},
	{Name: "xgroup|destroy", Syntax: "key group", Arity: 4, Flags: Write, Keys: secondKey, Group: "stream", Since: "5.0.0", ParseTxn: destroyGroup},
	{
		Name: "xgroup|createconsumer", Syntax: "key group consumer", Arity: 5, Flags: Write | DenyOOM, Keys: secondKey,
		Group: "stream", Since: "6.2.0", ParseTxn: createConsumer,
	},
	{
		Name: "xgroup|delconsumer", Syntax: "key group consumer", Arity: 5, Flags: Write, Keys: secondKey,
		Group: "stream", Since: "5.0.0", ParseTxn: deleteConsumer,
	},
}

const errGroupNeedsKey Error = "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically."

// maxStreamName limits the names of groups and consumers. They are part of the keys of records, which inner pages and
// therefore the head repeat.
const maxStreamName = 1024

// checkStreamName rejects a name for a new group or consumer.
func checkStreamName(name []byte) error {
	if len(name) > maxStreamName {
		return Error("ERR the name of a consumer group or consumer is limited to 1,024 bytes")
	}
	return nil
}

// quoted returns an argument for use in an error message.
func quoted(arg []byte) Error { return Error("'" + Excerpt(arg, len(arg)) + "'") }

func errNoGroup(key, group []byte) Error {
	return "NOGROUP No such consumer group " + quoted(group) + " for key name " + quoted(key)
}

func errNoKeyOrGroup(key, group []byte) Error {
	return "NOGROUP No such key " + quoted(key) + " or consumer group " + quoted(group)
}

func errSubcommandSyntax(args [][]byte) Error {
	return Error("ERR unknown subcommand or wrong number of arguments for '" + Excerpt(args[1], 128) + "'. Try " + strings.ToUpper(string(args[0])) + " HELP.")
}

// streamSubcommand returns the results of a subcommand's ParseTxn. See onStream for do.
func streamSubcommand(args [][]byte, err error, do func(s openStream, w *Reply) error) ([][]byte, Txn, error) {
	return args[2:3], func(v []*Value, w *Reply) { onStream(do)(v[0], w) }, err
}

// groupSubcommand is streamSubcommand for a group that must exist.
func groupSubcommand(args [][]byte, err error, do func(s openStream, g *stream.Group, w *Reply) error) ([][]byte, Txn, error) {
	return streamSubcommand(args, err, func(s openStream, w *Reply) error {
		if !s.v.found {
			return errGroupNeedsKey
		}
		if g := s.Group(args[3]); g != nil {
			return do(s, g, w)
		}
		return errNoGroup(args[2], args[3])
	})
}

// parseGroupOptions parses the options of XGROUP CREATE and XGROUP SETID.
func parseGroupOptions(args [][]byte, creating bool) (entriesRead int64, makeStream bool, err error) {
	entriesRead = stream.UnknownCount
	for rest := args[5:]; len(rest) > 0; rest = rest[1:] {
		switch ok := len(rest) > 1; {
		case creating && isWord(rest[0], "mkstream"):
			makeStream = true
		case ok && isWord(rest[0], "entriesread"):
			rest = rest[1:]
			if entriesRead, ok = ParseInt(rest[0]); !ok {
				return 0, false, ErrInteger
			} else if entriesRead < stream.UnknownCount {
				return 0, false, Error("ERR value for ENTRIESREAD must be positive or -1")
			}
		default:
			return 0, false, errSubcommandSyntax(args)
		}
	}
	return entriesRead, makeStream, nil
}

func createGroup(args [][]byte) ([][]byte, Txn, error) {
	entriesRead, makeStream, err := parseGroupOptions(args, true)
	return streamSubcommand(args, err, func(s openStream, w *Reply) (err error) {
		at := stream.Position{LastDelivered: s.Last, EntriesRead: entriesRead}
		if string(args[4]) != "$" {
			at.LastDelivered, err = parseStreamID(args[4])
		}
		switch {
		case !s.v.found && !makeStream:
			return errGroupNeedsKey
		case len(args) > 8:
			return errSubcommandSyntax(args)
		case err != nil:
			return err
		case s.Group(args[3]) != nil:
			return Error("BUSYGROUP Consumer Group name already exists")
		}
		if err := cmp.Or(checkStreamName(args[3]), s.allowCreation()); err != nil {
			return err
		}
		if !s.v.found {
			s.Create()
		}
		s.CreateGroup(args[3], at)
		s.commit()
		s.v.notify(feed.XGroupCreate)
		w.OK()
		return nil
	})
}

func moveGroup(args [][]byte) ([][]byte, Txn, error) {
	entriesRead, _, err := parseGroupOptions(args, false)
	return groupSubcommand(args, err, func(s openStream, g *stream.Group, w *Reply) (err error) {
		if len(args) > 7 {
			return errSubcommandSyntax(args)
		}
		to := stream.Position{LastDelivered: s.Last, EntriesRead: entriesRead}
		if string(args[4]) != "$" {
			if to.LastDelivered, err = parseStreamBound(args[4], 0); err != nil {
				return err
			}
		}
		g.Move(to)
		s.v.notify(feed.XGroupSetID)
		s.commit()
		w.OK()
		return nil
	})
}

func destroyGroup(args [][]byte) ([][]byte, Txn, error) {
	return streamSubcommand(args, nil, func(s openStream, w *Reply) error {
		if !s.v.found {
			return errGroupNeedsKey
		}
		g := s.Group(args[3])
		if w.Bool(g != nil); g != nil {
			g.Destroy()
			s.v.notify(feed.XGroupDestroy)
			s.commit()
		}
		return nil
	})
}

func createConsumer(args [][]byte) ([][]byte, Txn, error) {
	return groupSubcommand(args, checkStreamName(args[4]), func(s openStream, g *stream.Group, w *Reply) error {
		_, exists := g.Consumer(args[4])
		if w.Bool(!exists); !exists {
			s.see(g, args[4])
		}
		return nil
	})
}

// seenPrecision is how far a consumer's idle time may be too high, in milliseconds. Recording every attempt would turn
// each poll of a quiet stream into a write.
const seenPrecision = 1000

// see records that a consumer has tried to read or claim, and creates it if necessary.
func (s openStream) see(g *stream.Group, name []byte) {
	c, exists := g.Consumer(name)
	if !exists {
		c.Active = stream.NeverActive
		s.v.notify(feed.XGroupCreateConsumer)
	} else if since := s.v.now - c.Seen; since >= 0 && since < seenPrecision {
		return
	}
	c.Seen = s.v.now
	g.SetConsumer(c)
	s.commit()
}

// activate records that a consumer gets pending entries, and creates it if necessary.
func (s openStream) activate(g *stream.Group, name []byte) {
	if s.v.backing.Events != nil { // only the event needs this lookup
		if _, exists := g.Consumer(name); !exists {
			s.v.notify(feed.XGroupCreateConsumer)
		}
	}
	if g.SetConsumer(stream.Consumer{Name: name, Seen: s.v.now, Active: s.v.now}) {
		s.commit()
	}
}

func deleteConsumer(args [][]byte) ([][]byte, Txn, error) {
	return groupSubcommand(args, nil, func(s openStream, g *stream.Group, w *Reply) error {
		pending := 0
		if _, exists := g.Consumer(args[4]); exists {
			pending = g.DeleteConsumer(args[4])
			s.v.notify(feed.XGroupDelConsumer)
			s.commit()
		}
		w.Integer(int64(pending))
		return nil
	})
}
