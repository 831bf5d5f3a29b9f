package main

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"

	"github.com/chordkv/chord/internal/dataformat/keyspace"
)

// A dataset describes the contents of a database. Keys and values are computed from numbers, so that any record can be
// verified without a copy of it.
type dataset struct {
	kind       string // single or ordinary
	keys       int
	valueBytes int
}

// A write identifies one value of a key. The initial load has the serial number 0.
type write struct{ key, serial int }

func (d dataset) String() string { return fmt.Sprintf("%s-%dx%d", d.kind, d.keys, d.valueBytes) }

func (d dataset) single() bool { return d.kind == "single" }

func keyName(key int) string { return fmt.Sprintf("key:%08d", key) }

// storedKey returns a key's name as replicas store it.
func (d dataset) storedKey(key int) []byte {
	if d.single() {
		return []byte(keyspace.DatabasePrefix(keyspace.Databases) + keyName(key))
	}
	return []byte(keyName(key))
}

// appendValue appends a write's serial number, a colon, and a piece of the text.
func (d dataset) appendValue(dst []byte, w write) []byte {
	end := len(dst) + d.valueBytes
	dst = append(strconv.AppendInt(dst, int64(w.serial), 10), ':')
	from := rand.NewPCG(uint64(w.key), uint64(w.serial)).Uint64() % uint64(len(text())-d.valueBytes)
	return append(dst, text()[from:][:end-len(dst)]...)
}

// text resembles JSON, so that values neither vanish in compression nor defeat it.
var text = sync.OnceValue(func() (text []byte) {
	r := rand.New(rand.NewPCG(1, 1))
	words := make([][]byte, 300)
	for i := range words {
		for range 3 + r.IntN(7) {
			words[i] = append(words[i], byte('a'+r.IntN(26)))
		}
	}
	for len(text) < 4<<20 {
		if field := words[r.IntN(40)]; r.IntN(5) < 3 {
			text = fmt.Appendf(text, `"%s":"%s",`, field, words[r.IntN(len(words))])
		} else {
			text = fmt.Appendf(text, `"%s":%d,`, field, r.IntN(1e7))
		}
	}
	return text
})

// pipeline returns how many writes a bulk load sends at once.
func (d dataset) pipeline() int { return min(1000, 500_000/d.valueBytes) }
