package memcache

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// What memcached says to a line that it does not take.
const (
	unknownCommand = "ERROR"
	badLine        = "CLIENT_ERROR bad command line format"
	badLifetime    = "CLIENT_ERROR invalid exptime argument"
	badData        = "CLIENT_ERROR bad data chunk"
	notNumeric     = "CLIENT_ERROR cannot increment or decrement non-numeric value"
	tooLarge       = "SERVER_ERROR object too large for cache"
	noReplyMemory  = "SERVER_ERROR out of memory writing get response"
)

const (
	maxKey = 250

	// How long a line may get before its end has come; the second is for those that read many keys.
	maxLine    = 2048
	maxKeyLine = 1 << 20
	maxKeys    = 1 << 14
)

// command is a row of the table of text commands. The command list in docs/memcached.md is generated from that table.
type command struct {
	name     string
	min, max int    // arguments; max 0: any number
	data     int    // which argument says how many bytes of data follow the line, 0 if none do
	differs  string // from memcached, in a sentence

	read reader
}

// reader makes a request of the arguments, or several, of which q is the last. It returns what the client has done
// wrong; then there is none.
type reader func(s *session, args [][]byte, q *request) (trouble string)

// readText reads a command from the front of in. It returns how many bytes that has, 0 if they are not complete.
func readText(s *session, in []byte, r *door.Run) int {
	end := bytes.IndexByte(in, '\n')
	if line := in[:max(end, 0)]; end < 0 || tooLong(line) { // whether its end has come yet is chance
		r.Close = end >= 0 || tooLong(in)
		return 0
	}
	name, rest := token(bytes.TrimSuffix(in[:end], []byte("\r")))
	end++
	c, known := s.door.commands[string(name)]
	if !known {
		// A web page could otherwise have the browser of somebody who may use the ring send commands behind such a line.
		r.Close = bytes.Contains(rest, []byte(" HTTP/1."))
		s.say(unknownCommand)
		return end
	}
	most := cmp.Or(c.max, maxKeys)
	args := s.split(rest, most)
	switch {
	case len(args) > maxKeys:
		s.say("SERVER_ERROR too many keys in one command")
		return end
	case len(args) < c.min || len(args) > most:
		s.say(unknownCommand)
		return end
	case !s.refused && door.AdmitKeys(s.ctx, len(args)) != nil:
		s.say(noReplyMemory)
		return end
	}
	q := &s.next
	*q = request{metric: c.metric, quiet: c.max > 0 && len(args) > 0 && string(args[len(args)-1]) == "noreply"}
	length := int32(0)
	if c.data > 0 {
		ok := len(args) > c.data
		if ok {
			length, ok = signed(args[c.data])
		}
		if !ok || length < 0 {
			s.refuse(q, badLine)
			return end
		}
	}
	trouble := c.read(s, args, q)
	if c.data == 0 {
		if trouble != "" {
			s.refuse(q, trouble)
		} else {
			s.add(q, nil)
		}
		r.Close = s.leaving
		return end
	}
	return s.readData(q, trouble, in, end, int(length), r)
}

// readData finishes a request whose data follow its line, which ends at end. It returns how many bytes both have, 0 if
// they are not complete. The data of a request that is refused are dropped: they are not commands.
func (s *session) readData(q *request, trouble string, in []byte, end, length int, r *door.Run) int {
	announced := int64(end+len("\r\n")) + int64(length)
	whole := int(min(announced, math.MaxInt))
	switch large := length > s.door.cfg.MaxValue; {
	case trouble != "":
		s.refuse(q, trouble)
	case large && q.replaces():
		// As in memcached, or clients would go on reading the value that was to be replaced.
		q.op = node.Op{Kind: node.OpDelete, Key: q.op.Key}
		q.text, q.reply = tooLarge, sayText
		s.add(q, nil)
	case large:
		s.refuse(q, tooLarge)
	case len(in) < whole:
		r.Need = whole
		return 0
	case string(in[whole-2:whole]) != "\r\n":
		s.refuse(q, badData)
		return whole
	default:
		s.add(q, in[end:end+length])
		return whole
	}
	r.Skip = max(announced-int64(len(in)), 0)
	return min(whole, len(in))
}

// tooLong reports whether a line, or the beginning of one, is longer than any command.
func tooLong(in []byte) bool {
	if len(in) <= maxLine {
		return false
	}
	name, _ := token(in)
	return len(in) > maxKeyLine || !slices.Contains([]string{"get", "gets", "gat", "gats"}, string(name))
}

// token returns the first word of a line and what follows it.
func token(line []byte) (word, rest []byte) {
	line = bytes.TrimLeft(line, " ")
	if i := bytes.IndexByte(line, ' '); i >= 0 {
		return line[:i], line[i:]
	}
	return line, nil
}

// split returns the words of a line, valid until the next call. If there are too many, it returns one more than those.
func (s *session) split(line []byte, most int) [][]byte {
	s.args = s.args[:0]
	for {
		var word []byte
		if word, line = token(line); len(word) == 0 || len(s.args) > most {
			return s.args
		}
		s.args = append(s.args, word)
	}
}

// say adds an answer that needs no ring.
func (s *session) say(text string) {
	s.requests = append(s.requests, request{text: text, reply: sayText})
}

// refuse answers what a client has done wrong, unless it does not listen.
func (s *session) refuse(q *request, trouble string) {
	if !q.quiet {
		s.say(trouble)
	}
}

func sayText(_ *session, q *request, out []byte) []byte { return line(out, q.text) }

func line(out []byte, text string) []byte { return append(append(out, text...), "\r\n"...) }
