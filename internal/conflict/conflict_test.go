package conflict

import (
	"testing"

	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/rpc/access"
)

// The blocks of a large value have the permissions of the value's key.
func TestLimitedTokensCannotReadOtherConflicts(t *testing.T) {
	c := &Conflict{Key: []byte(keyspace.DatabasePrefix(3) + "secret"), Keeper: "00"}
	for text, want := range map[string]bool{
		"client:a read:app/": false, "client:a write:secret": false, "client:a db:0 write-all": false, "client:a db:0,1 read-all": false,
		"client:a db:3 read:app/": false, "client:a read-all": true, "operator:a": true,
	} {
		grant, err := access.ParseGrant(text)
		if err != nil {
			t.Fatal(err)
		}
		for _, key := range [][]byte{c.headerKey(), c.valueKey()} {
			if got := grant.MayRead(key); got != want {
				t.Errorf("%s may read %q: %v, want %v", text, key, got, want)
			}
		}
	}
}
