package format

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/zeebo/xxh3"

	"github.com/chordkv/chord/internal/redis/rdb"
)

// Survey is what a first pass over a snapshot has found out about the commands that follow it.
type Survey struct {
	// Checksummed is false if the server was configured to write no checksum.
	Checksummed bool

	keys map[uint64]struct{} // hashes of the arguments that may be keys, in any database
	// prefixes holds the hashes of what precedes the asterisk in the patterns of SORT, by length.
	prefixes map[int]map[uint64]bool
	changes  []databaseChange
}

// databaseChange is a SWAPDB, FLUSHDB or FLUSHALL.
type databaseChange struct {
	db    int // or allDatabases
	other int // or flushed
}

const allDatabases, flushed = -1, -1

// Survey reads an input of format [RDB] to its end, instead of [Reader.Each]. It fails if the input is truncated or
// corrupt. To import the input, open it again with the result in [Options].
func (r *Reader) Survey() (*Survey, error) {
	snapshot, err := rdb.NewReader(r.in, r.o.pairBytes)
	for err == nil {
		_, err = snapshot.Next()
	}
	if !errors.Is(err, io.EOF) {
		return nil, err
	}
	s := &Survey{Checksummed: snapshot.Checksummed(), keys: make(map[uint64]struct{})}
	s.prefixes = make(map[int]map[uint64]bool)
	o := r.o
	o.appendOnly = true
	if _, err = skipTrailer(r.in, o); err == nil {
		err = s.readCommands(r.in, o)
	}
	if err != nil {
		return nil, fmt.Errorf("after the snapshot: %w", err)
	}
	return s, nil
}

// readCommands notes the commands that follow the snapshot. The database changes of a transaction count only once it
// has been executed.
func (s *Survey) readCommands(in *bufio.Reader, o readOptions) error {
	db, inMulti := 0, false
	executedDB, executed := 0, 0 // the state after the last command outside of a transaction
	_, err := eachRESPCommand(in, o, func(args [][]byte) error {
		if len(args) == 0 {
			return nil
		}
		switch name := strings.ToUpper(string(args[0])); name {
		case "MULTI", "EXEC":
			inMulti = name == "MULTI"
		case "DISCARD":
			db, inMulti, s.changes = executedDB, false, s.changes[:executed]
		default:
			db = s.note(db, name, args[1:])
		}
		if !inMulti {
			executedDB, executed = db, len(s.changes)
		}
		return nil
	})
	s.changes = s.changes[:executed]
	return err
}

// note records a command that runs in the database db, and returns the database of the next command. It ignores
// malformed commands, which the replay reports.
func (s *Survey) note(db int, name string, args [][]byte) int {
	number := func(i int) int {
		n, _ := parseDatabase(args[i])
		return n
	}
	switch {
	case name == "SELECT" && len(args) == 1:
		return number(0)
	case name == "SWAPDB" && len(args) == 2:
		s.changes = append(s.changes, databaseChange{number(0), number(1)})
	case name == "FLUSHDB":
		s.changes = append(s.changes, databaseChange{db, flushed})
	case name == "FLUSHALL":
		s.changes = append(s.changes, databaseChange{allDatabases, flushed})
	default:
		for _, key := range possibleKeys(name, args) {
			s.keys[xxh3.Hash(key)] = struct{}{}
			if name == "SORT" {
				s.notePattern(key)
			}
		}
	}
	return db
}

// notePattern records an argument of SORT that may be a BY or GET pattern.
func (s *Survey) notePattern(arg []byte) {
	prefix, _, ok := bytes.Cut(arg, []byte("*"))
	if !ok {
		return
	}
	if s.prefixes[len(prefix)] == nil {
		s.prefixes[len(prefix)] = make(map[uint64]bool)
	}
	s.prefixes[len(prefix)][xxh3.Hash(prefix)] = true
}

// possibleKeys returns arguments of a command that include all its keys.
func possibleKeys(name string, args [][]byte) [][]byte {
	_, edit := stringEdits[name]
	if t, typed := redisTypes[name]; typed {
		return args[:min(len(args), t.keyIndex+1)]
	} else if edit || name == "SET" || timeOptions[name] != "" {
		return args[:min(len(args), 1)]
	}
	return args
}

// mentions reports whether a command after the snapshot may read or change a key.
func (s *Survey) mentions(key []byte) bool {
	for n, hashes := range s.prefixes {
		if n <= len(key) && hashes[xxh3.Hash(key[:n])] {
			return true
		}
	}
	_, ok := s.keys[xxh3.Hash(key)]
	return ok
}

// finalDatabase returns the number that a database of the snapshot has after all commands. It reports false if a
// command flushes the database.
func (s *Survey) finalDatabase(db int) (int, bool) {
	for _, c := range s.changes {
		switch {
		case c.other == flushed && (c.db == db || c.db == allDatabases):
			return 0, false
		case c.db == db:
			db = c.other
		case c.other == db:
			db = c.db
		}
	}
	return db, true
}
