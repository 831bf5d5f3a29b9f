package format

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"

	"github.com/chordkv/chord/rpc/door"
)

// databaseNames says under which key of the ring the clients of Redis find one of a database.
type databaseNames struct {
	warn   func(string)
	warned bool
}

func (n *databaseNames) in(db int, key []byte) ([]byte, error) {
	switch {
	case db >= door.Databases:
		return key, fmt.Errorf("the key is in database %d, but Chord supports only databases 0 to %d", db, door.Databases-1)
	case db == 0 && bytes.HasPrefix(key, []byte(door.Reserved)):
		return key, errors.New(`keys that begin with "\x00chord." are reserved for internal use`)
	case db == 0 || len(key) == 0:
		return key, nil
	}
	if !n.warned {
		n.warned = true
		n.warn("Keys from databases other than 0 keep their database number. To read these keys, a Redis client must SELECT that database.")
	}
	return append([]byte(door.DatabasePrefix(db)), key...), nil
}

// parseDatabase reads the number of a database.
func parseDatabase(text []byte) (int, error) {
	n, err := strconv.Atoi(string(text))
	if err != nil || n < 0 {
		return 0, fmt.Errorf("the database must be a non-negative number, but is %q", text)
	}
	return n, nil
}
