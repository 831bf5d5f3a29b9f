package memcache

import "testing"

func TestFlagCost(t *testing.T) {
	for args, edits := range map[string]bool{
		" key v T30": true, " key N5  v": true, " key v t": false, " Tkey v": false, " key  ": false, "": false,
	} {
		if got := flagCost([]byte(args), "TNR"); (got == editCost) != edits {
			t.Errorf("mg%s: got the cost %d", args, got)
		}
	}
}
