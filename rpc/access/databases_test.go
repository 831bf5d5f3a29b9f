package access

import (
	"errors"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/dataformat/keyspace"
)

func TestDatabaseGrants(t *testing.T) {
	in := func(db int, name string) string { return keyspace.DatabasePrefix(db) + name }
	keys := []string{"", "\x00", "app/x", "x", in(1, ""), in(1, "app/x"), in(1, "x"), in(10, "x"), in(16, "app/x"), in(16, "x"), in(17, "x"), "\x00chord.page\x00"}
	for text, want := range map[string]string{ // one letter for each key: read, write or neither
		"client:a write-all":                   "wwwwwwwwwwww",
		"client:a write:app/":                  "--w---------",
		"client:a db:0 write-all":              "--ww--------",
		"client:a db:1 read-all":               "----rrr-----",
		"client:a db:1 read-all write:app/":    "----rwr-----",
		"client:a db:0,16 write:app/":          "--w-----w---",
		"login client:a db:17,1 read:x":        "------r---r-",
		"client:a db:16 write-all":             "--------ww--",
		"client:a db:31 read:app/ write:other": "------------",
	} {
		g, err := ParseGrant(text)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		var got []byte
		for _, key := range keys {
			switch {
			case g.AllowWrite([]byte(key)) == nil && g.AllowRead([]byte(key)) == nil:
				got = append(got, 'w')
			case g.AllowRead([]byte(key)) == nil:
				got = append(got, 'r')
			default:
				got = append(got, '-')
			}
		}
		if string(got) != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
		if len(g.Databases) > 0 && (g.ReadsAll() || g.WritesAll()) {
			t.Errorf("%s may use all keys", text)
		}
	}
	for text, want := range map[string]string{
		"client:a db:32 write-all":  "from 0 to 31",
		"client:a db:-1 write-all":  "from 0 to 31",
		"client:a db:1,1 write-all": "listed twice",
		"client:a db: write-all":    "invalid database",
		"client:a db:01 write-all":  "canonical",
		"client:a db:1":             "must grant access",
		"operator:a db:1":           "only a client token",
		"process db:1":              "only a client token",
	} {
		if _, err := ParseGrant(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

// A refusal must not consist of a permission that seems to cover the request.
func TestRefusalsNameTheReason(t *testing.T) {
	write := func(db int, name string) func(*Grant) error {
		return func(g *Grant) error { return g.AllowWrite([]byte(keyspace.DatabasePrefix(db) + name)) }
	}
	list := func(db int) func(*Grant) error { return func(g *Grant) error { return g.AllowList(db) } }
	scan := func(g *Grant) error { return g.AllowRead(nil) }
	const listing = "; to list keys or to watch all keys, create a token with --read-all"
	for _, c := range []struct {
		grant string
		try   func(*Grant) error
		want  string
	}{
		{"write:shop/", write(0, "x"), "may write shop/ only"},
		{"write:shop/", write(1, "shop/a"), "may write shop/ in database 0 only, but this request is for database 1; create a token with --db 1"},
		{"write:shop/", write(16, "shop/a"), "may write shop/ in database 0 only, but this request is for database 16 (database 0 of --resp-single); create a token with --db 16"},
		{"db:1 write:shop/", write(0, "shop/a"), "may write shop/ in database 1 only, but this request is for database 0; create a token with --db 0"},
		{"db:1 write:shop/", write(1, "x"), "may write shop/ in database 1 only"},
		{"read-all", write(1, "x"), "may not write"},
		{"write:shop/", scan, "may read shop/ only" + listing},
		{"write:shop/", list(0), "may read shop/ only" + listing},
		{"db:1 read-all", scan, "may read only in database 1" + listing + " and without --db"},
		{"db:1 read-all", list(0), "may read only in database 1, but this request is for database 0; create a token with --db 0"},
		{"db:1 write:shop/", list(1), "may read shop/ in database 1 only; to list keys, create a token with --read-all --db 1"},
		{"write:shop/", func(g *Grant) error { return g.AllowSubscribe(nil) }, "may read shop/ only"},
	} {
		g, err := ParseGrant("client:a " + c.grant)
		if err != nil {
			t.Fatal(err)
		}
		if err := c.try(&g); !errors.Is(err, ErrDenied) || err.Error() != `client "a" `+c.want {
			t.Errorf("%s: got %v, want %s", c.grant, err, c.want)
		}
	}
}
