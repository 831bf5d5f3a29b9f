package access

import (
	"strings"
	"testing"

	"github.com/chordkv/chord/rpc/internal/database"
)

func TestDatabaseGrants(t *testing.T) {
	in := func(db int, name string) string { return database.Prefix(db) + name }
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
