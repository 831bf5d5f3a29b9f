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

// In a typical ring, every server owns some of the single-shard databases, and none owns far more than its share.
func TestShardsSpreadOverServers(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, n := range []int{3, 5} {
		const rings = 6
		var least, most []int
		for range rings {
			servers := make([]ring.Server, n)
			for i := range servers {
				for b := range servers[i].ID {
					servers[i].ID[b] = byte(random.Uint32())
				}
				servers[i].ID, servers[i].VNodes = servers[i].ID.Seed(), 8
			}
			owned := ownedShards(ring.NewLayout(3, 8, nil).Found(servers))
			least, most = append(least, slices.Min(owned)), append(most, slices.Max(owned))
		}
		slices.Sort(least)
		slices.Sort(most)
		t.Logf("%d servers: the fewest databases per server are %v, and the most %v", n, least, most)
		if least[0] == 0 || most[rings-1] > Databases/n+4 {
			t.Errorf("%d servers: the databases are spread unevenly", n)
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
