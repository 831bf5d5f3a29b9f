package shardtable

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
)

// After any change, the shares differ by at most one, and only shards of the member that came or went have moved.
func TestBalanceIsEvenAndMovesOnlyWhatItMust(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for _, shards := range []int{1, 7, 256} {
		table, staying := New(shards), []string{}
		for step := range 400 {
			before, changed := table.Addrs(), strconv.Itoa(step)
			if n := len(staying); n > 1 && rng.IntN(40) < n {
				i := rng.IntN(n)
				changed = staying[i]
				staying = slices.Delete(staying, i, i+1)
				if step%2 == 0 {
					table.Leave(changed)
				} else {
					table.Remove(changed)
				}
			} else {
				staying = append(staying, changed)
				table.Join(changed, changed)
			}
			var err error
			if table, err = Decode(table.Encode(), shards); err != nil {
				t.Fatal(err)
			}
			for i, addr := range table.Addrs() {
				if !slices.Contains(staying, addr) || addr != before[i] && addr != changed && before[i] != changed {
					t.Fatalf("%q came or went, and shard %d moved from %q to %q", changed, i, before[i], addr)
				}
			}
			for _, id := range staying {
				if n, least := len(table.Members[table.Index(id)].Shards), shards/len(staying); n != least && n != least+1 {
					t.Fatalf("one of %d members has %d of %d shards", len(staying), n, shards)
				}
			}
		}
	}
}

func TestRestartInheritsShards(t *testing.T) {
	table := New(11)
	for _, id := range []string{"a", "b", "c"} {
		table.Join(id, id)
	}
	before := table.Addrs()
	table.Join("a again", "a")
	if got := table.Addrs(); !slices.Equal(got, before) || !table.Members[0].Leaving {
		t.Errorf("the assignment changed from %v to %v; the old row is %+v", before, got, table.Members[0])
	}
}

// A retry of a change whose outcome was unknown must do nothing.
func TestChangesAreIdempotent(t *testing.T) {
	table := New(4)
	got := []bool{table.Join("a", "a"), table.Join("a", "a"), table.Leave("a"), table.Leave("a"), table.Remove("a"), table.Remove("a")}
	if want := []bool{true, false, true, false, true, false}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// Members of other releases and programs in other languages read this format.
func TestFormat(t *testing.T) {
	table := New(2)
	table.Join("A", "a:1")
	table.Join("B", "b:1")
	table.Leave("A")
	const want = `{"format":"chord service 1","shards":2,"members":[` +
		`{"id":"A","addr":"a:1","leaving":true,"shards":[]},{"id":"B","addr":"b:1","shards":[0,1]}]}`
	if got := string(table.Encode()); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	for _, bad := range []string{
		``, `null`, `{"format":"chord service 2","shards":2}`, `{"format":"chord service 1","shards":3}`,
		`{"format":"chord service 1","shards":2,"members":[{"shards":[2]}]}`,
		`{"format":"chord service 1","shards":2,"members":[{"shards":[-1]}]}`,
		`{"format":"chord service 1","shards":2,"members":[{"shards":[1]},{"shards":[1]}]}`,
	} {
		if _, err := Decode([]byte(bad), 2); err == nil {
			t.Errorf("accepted %s", bad)
		}
	}
}
