package dash

import (
	"net/http"
	"strconv"

	"github.com/chordkv/chord/internal/dataformat/keyspace"
)

// databaseOf returns the Redis database that a request names, which is 0 by default.
func databaseOf(r *http.Request) (int, error) {
	text := r.URL.Query().Get("db")
	if text == "" {
		return 0, nil
	}
	db, err := strconv.Atoi(text)
	if err != nil || db < 0 || db >= keyspace.AllDatabases {
		return 0, invalid(`the parameter "db" must be between 0 and %d, but is %q`, keyspace.AllDatabases-1, text)
	}
	return db, nil
}

// namedKey is a key as the API names it.
type namedKey struct {
	Key      string `json:"key"`
	Database int    `json:"db"`
}

// keyOf returns the key that a request names, and the key under which it is stored in the ring.
func keyOf(r *http.Request) (named namedKey, stored []byte, err error) {
	db, err := databaseOf(r)
	if err != nil {
		return namedKey{}, nil, err
	}
	name, err := unbase64("key", r.PathValue("key"))
	return namedKey{base64Of(name), db}, append([]byte(keyspace.DatabasePrefix(db)), name...), err
}
