package door

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/chordkv/chord/ring"
)

func TestDatabaseOf(t *testing.T) {
	for db := range AllDatabases {
		for _, name := range []string{"k", "7", "{tag}k"} {
			key := []byte(DatabasePrefix(db) + name)
			if got := DatabaseOf(key); got != db || !DatabaseArc(db).Contains(ring.BySlot.Of(key)) {
				t.Errorf("%q is in database %d, or outside the key range of %d", key, got, db)
			}
		}
	}
	for _, rest := range []string{"", "block\x00k", "db\x00", "db\x000\x00k", "db\x0016\x00k", "db\x00{db16}k", "db\x00{db3}", "db\x0099999999999999999999\x00"} {
		if got := DatabaseOf([]byte(Reserved + rest)); got != -1 {
			t.Errorf("%q is in database %d", Reserved+rest, got)
		}
	}
}

// The slots are part of the data format. Each database halves one of the largest gaps between the earlier ones.
func TestShardSlots(t *testing.T) {
	for i, sixteenth := range []int{0, 8, 4, 12, 2, 10, 6, 14, 1, 9, 5, 13, 3, 11, 7, 15} {
		middle := (2*sixteenth + 1) * ring.Slots / 32
		if slot := ring.Slot([]byte(DatabasePrefix(Databases + i))); slot < middle-16 || slot > middle+16 {
			t.Errorf("database %d is in slot %d, want about %d", Databases+i, slot, middle)
		}
	}
}

// The positions of servers are hashes, so the single-shard databases are spread only roughly evenly. A server may own
// none of them, but none owns far more than its share.
func TestShardsSpreadOverServers(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, n := range []int{3, 5} {
		for range 6 {
			servers := make([]ring.Server, n)
			for i := range servers {
				for b := range servers[i].ID {
					servers[i].ID[b] = byte(random.Uint32())
				}
				servers[i].ID, servers[i].VNodes = servers[i].ID.Seed(), 8
			}
			if owned := ownedShards(ring.NewLayout(3, 8, nil).Found(servers)); slices.Max(owned) > 2*Databases/n {
				t.Errorf("%d servers own %v databases, want at most twice the fair share", n, owned)
			}
		}
	}
}

// ownedShards returns how many single-shard databases each server owns.
func ownedShards(servers []ring.Server) []int {
	owned := make([]int, len(servers))
	for db := Databases; db < AllDatabases; db++ {
		place, owner, nearest := DatabaseArc(db).Through, 0, ring.ID{}.Prev()
		for i, s := range servers {
			for _, ref := range s.Refs() {
				if d := ring.Distance(place, ref.ID); d.Less(nearest) {
					owner, nearest = i, d
				}
			}
		}
		owned[owner]++
	}
	return owned
}
