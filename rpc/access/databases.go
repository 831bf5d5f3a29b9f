package access

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/chordkv/chord/internal/dataformat/keyspace"
)

// checkDatabases validates Grant.Databases.
func (g *Grant) checkDatabases() error {
	if len(g.Databases) > 0 && g.Role != Client {
		return errors.New("only a client token can be limited to databases")
	}
	for i, db := range g.Databases {
		if db < 0 || db >= keyspace.AllDatabases {
			return fmt.Errorf("a database must be a number from 0 to %d, but is %d", keyspace.AllDatabases-1, db)
		}
		if slices.Contains(g.Databases[:i], db) {
			return fmt.Errorf("database %d is listed twice", db)
		}
	}
	return nil
}

func formatDatabases(list []int, separator string) string {
	texts := make([]string, len(list))
	for i, db := range list {
		texts[i] = strconv.Itoa(db)
	}
	return strings.Join(texts, separator)
}

func parseDatabases(text string) (list []int, err error) {
	for number := range strings.SplitSeq(text, ",") {
		db, err := strconv.Atoi(number)
		if err != nil {
			return nil, fmt.Errorf("invalid database %q", number)
		}
		list = append(list, db)
	}
	return list, nil
}

// databaseOf returns the database of a stored key. It reports false for a key that Chord uses internally.
func databaseOf(key []byte) (db int, ok bool) {
	if db := keyspace.DatabaseOf(key); db > 0 {
		return db, true
	}
	return 0, !internal(string(key))
}

// covers reports whether a client's grant gives the wanted access to a stored key, or to all keys with that prefix.
func (g *Grant) covers(key []byte, want Reach) bool {
	if len(g.Databases) == 0 {
		return g.coversName(key, want)
	}
	for _, db := range g.Databases {
		// Database 0 has no prefix, so it must not extend to the reserved keys, which include the other databases.
		if name, ok := bytes.CutPrefix(key, []byte(keyspace.DatabasePrefix(db))); ok && (db != 0 || !internal(string(key))) {
			return g.coversName(name, want)
		}
	}
	return false
}

// coversName is covers for a channel, or for a key without its database's prefix.
func (g *Grant) coversName(name []byte, want Reach) bool {
	return g.All >= want || begins(name, g.Write) || want == ReadAll && begins(name, g.Read)
}

// AllowList checks whether the grant permits listing and counting the keys of a Redis database. If not, it returns an
// error that wraps ErrDenied.
func (g *Grant) AllowList(db int) error {
	if g.ReadsAll() || g.Role == Client && g.All >= ReadAll && slices.Contains(g.Databases, db) {
		return nil
	}
	switch {
	case len(g.Databases) == 0:
		return g.deniedListing()
	case g.All >= ReadAll:
		return g.deniedKey([]byte(keyspace.DatabasePrefix(db)+"*"), ReadAll)
	}
	return &Refusal{fmt.Sprintf("%s; to list keys, create a token with --read-all --db %d", g.permits(ReadAll, g.Databases), db), ErrDenied}
}

// AllowSubscribe checks whether the grant permits subscribing to a channel, or to all channels with that prefix. If
// not, it returns an error that wraps ErrDenied. Channels belong to no database, so only the grant's key prefixes apply
// to their names.
func (g *Grant) AllowSubscribe(channel []byte) error {
	if len(g.Databases) > 0 && g.coversName(channel, ReadAll) || g.MayRead(channel) {
		return nil
	}
	return g.denied(ReadAll)
}

// eventChannels begins the channels of keyspace notifications.
const eventChannels = "__key"

// AllowPublish is like [Grant.AllowSubscribe], but for publishing. A grant for some databases does not permit forging
// keyspace notifications, which could be about other databases.
func (g *Grant) AllowPublish(channel []byte) error {
	switch {
	case len(g.Databases) == 0:
		return g.AllowWrite(channel)
	case bytes.HasPrefix(channel, []byte(eventChannels)):
		return &Refusal{g.Who() + " may not publish keyspace notifications", ErrDenied}
	case !g.coversName(channel, WriteAll):
		return g.denied(WriteAll)
	}
	return nil
}
