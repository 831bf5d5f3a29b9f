package memcache

import (
	"bytes"
	"encoding/binary"
	"strings"

	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/node"
)

// editCost is the work of a command that reads its key and then writes it under a condition, on a goroutine of its own.
const editCost = 4 * load.Write

// admit decides whether the run takes the command at the start of the input. Parsing a command changes the session, so
// admit looks only at its header.
func (s *session) admit(in []byte) load.Verdict {
	switch {
	case !s.visitor.Known():
		return load.Execute
	case s.binary && s.packetWrites(in):
		return s.admission.AdmitWrite(s.packetCost(in), true)
	case s.binary:
		return s.admission.Admit(s.packetCost(in), true)
	}
	line, data, complete := bytes.Cut(in, []byte("\n"))
	if !complete {
		return load.Execute
	}
	line = bytes.TrimRight(line, " \r")
	cost, awaited := s.lineCost(line, len(data)), !bytes.HasSuffix(line, []byte(" noreply"))
	if s.lineWrites(line, cost) {
		return s.admission.AdmitWrite(cost, awaited)
	}
	return s.admission.Admit(cost, awaited)
}

// lineWrites reports whether a text command with the given cost can change keys, if it is taken now.
func (s *session) lineWrites(line []byte, cost load.Cost) bool {
	switch name, rest := token(line); string(name) {
	case "get", "gets", "me":
		return false
	case "mg":
		_, flags := token(rest)
		return flagCost(flags, "TNR") > 0
	case "flush_all":
		return true
	default: // a value that is too large is not read, but deletes its key
		return cost > 0 || s.dataLength(name, rest) > s.door.cfg.MaxValue
	}
}

// dataLength returns how many bytes of data a text command announces. It is negative if the command has none.
func (s *session) dataLength(name, rest []byte) int {
	c, known := s.door.commands[string(name)]
	if !known || c.data == 0 {
		return -1
	}
	var word []byte
	for range c.data + 1 {
		word, rest = token(rest)
	}
	length, ok := signed(word)
	if !ok {
		return -1
	}
	return int(length)
}

// lineCost estimates the work of a text command, after whose line so many bytes have arrived. It is 0 for a command that
// is incomplete or has no key.
func (s *session) lineCost(line []byte, arrived int) load.Cost {
	name, rest := token(line)
	switch string(name) {
	case "get", "gets":
		return s.readCost() * load.Cost(bytes.Count(rest, []byte(" ")))
	case "gat", "gats":
		return (2*load.Write + s.readCost()) * load.Cost(max(bytes.Count(rest, []byte(" "))-1, 1))
	case "mg", "me":
		_, flags := token(rest)
		return s.readCost() + flagCost(flags, "TNR")
	case "delete", "touch":
		return load.Write
	case "md":
		_, flags := token(rest)
		return load.Write + flagCost(flags, "CIx")
	case "incr", "decr", "ma":
		return editCost
	}
	length := s.dataLength(name, rest)
	if length < 0 || length > arrived-len("\r\n") {
		return 0
	}
	cost := load.Write + load.Bytes(length)
	switch string(name) {
	case "cas":
		cost += editCost
	case "ms":
		_, flags := token(rest)
		cost += flagCost(flags, "CN")
	}
	return cost
}

// flagCost returns editCost if one of a meta command's flags is among the given letters.
func flagCost(flags []byte, letters string) load.Cost {
	for len(flags) > 0 {
		var flag []byte
		flag, flags = token(flags)
		if len(flag) > 0 && strings.IndexByte(letters, flag[0]) >= 0 {
			return editCost
		}
	}
	return 0
}

// readCost expects a value like the previous ones, which is cheaper to read than to replicate.
func (s *session) readCost() load.Cost { return load.Read + load.Bytes(s.valueSize/4) }

// packetCost is lineCost for the binary protocol.
func (s *session) packetCost(in []byte) load.Cost {
	if len(in) < headerBytes {
		return 0
	}
	switch c, body := binaryCommands[in[1]], int64(binary.BigEndian.Uint32(in[8:])); {
	case c == nil, !c.key, c.like == "stats", body > int64(len(in)-headerBytes):
		return 0
	case c.like == "get":
		return s.readCost()
	case c.like == "incr", c.like == "decr", binary.BigEndian.Uint64(in[16:]) != 0: // the last is the CAS number
		return editCost + load.Bytes(int(body))
	default:
		return load.Write + load.Bytes(int(body))
	}
}

// packetWrites is lineWrites for the binary protocol.
func (s *session) packetWrites(in []byte) bool {
	if len(in) < headerBytes {
		return false
	}
	c, body := binaryCommands[in[1]], int64(binary.BigEndian.Uint32(in[8:]))
	taken := body <= int64(len(in)-headerBytes) || body > int64(s.door.cfg.MaxValue)
	return c != nil && taken && (c.like == "flush_all" || c.key && c.like != "get" && c.like != "stats")
}

// refuseAll fails the requests of a command that has not been admitted.
func (s *session) refuseAll(requests []request, reason error) {
	if s.clearing != nil {
		s.clearing, requests[len(requests)-1].err = nil, reason
	}
	for i := range requests {
		if q := &requests[i]; q.op.Kind != 0 || q.edit != nil {
			q.op, q.edit, q.err = node.Op{Key: q.op.Key}, nil, reason
		}
	}
}
