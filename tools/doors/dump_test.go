package doors_test

import (
	"encoding/binary"
	"hash/crc64"
	"math/rand/v2"
	"testing"
)

var jones = crc64.MakeTable(0x95ac9329ac4bc9b5)

// sealPayload turns an encoded value into a payload for RESTORE. Like RedisShake, it always claims version 6.
func sealPayload(value string) string {
	b := []byte(value + "\x06\x00")
	return string(binary.LittleEndian.AppendUint64(b, ^crc64.Update(^uint64(0), jones, b)))
}

func rdbLength(n int) string { return string(binary.BigEndian.AppendUint32([]byte{0x80}, uint32(n))) }

// addEveryType fills snapshotDatabases with small and large values of every type.
func addEveryType(t *testing.T, server endpoint) {
	runRandom(t, server, rand.New(rand.NewPCG(*firstSeed, 4)), 600, snapshotCommands)
	c := inDatabase(t, server, 0)
	addPaged(t, c)
	addEdgeCases(t, c)
	must(t, c.SAdd(t.Context(), "integers", 1, -70000).Err())
	for _, element := range []string{noise()[:700_000], noise()[1:700_000]} { // a payload above the value limit
		must(t, c.RPush(t.Context(), "incompressible", element).Err())
	}
}

// copyByDump copies all keys with DUMP and RESTORE, and compares the two servers.
func copyByDump(t *testing.T, from, to endpoint) {
	for _, db := range snapshotDatabases {
		ctx, source, target := t.Context(), inDatabase(t, from, db), inDatabase(t, to, db)
		want := describe(t, from, db, "")
		for key := range want {
			payload, err := source.Dump(ctx, key).Result()
			must(t, err)
			expires, err := source.Do(ctx, "pexpiretime", key).Int64()
			must(t, err)
			if err := target.Do(ctx, "restore", key, max(expires, 0), payload, "absttl").Err(); err != nil {
				t.Errorf("RESTORE %s: %v", key, err)
			}
		}
		sameKeys(t, db, describe(t, to, db, ""), want)
	}
}

// For every type, Redis and Valkey restore Chord's dump, and Chord restores theirs.
func TestDumpAndRestore(t *testing.T) {
	filled := endpoint{"tcp", oneServer(t).Resp}
	addEveryType(t, filled)
	for program, start := range loaders {
		t.Run("to "+program, func(t *testing.T) {
			server := yardstick(t, program, start)
			must(t, inDatabase(t, server, 0).ConfigSet(t.Context(), "sanitize-dump-payload", "yes").Err())
			copyByDump(t, filled, server)
		})
		t.Run("from "+program, func(t *testing.T) {
			server := yardstick(t, program, start)
			addEveryType(t, server)
			copyByDump(t, server, endpoint{"tcp", oneServer(t).Resp})
		})
	}
}
