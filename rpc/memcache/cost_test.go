package memcache

import "testing"

func TestCommandsThatReadAndWriteCostMore(t *testing.T) {
	s := &session{door: &Door{commands: map[string]served{
		"ms": {command: &command{data: 1}}, "set": {command: &command{data: 3}}, "cas": {command: &command{data: 3}},
	}}}
	for line, edits := range map[string]bool{
		"mg key T30 v": true, "mg key v  N5": true, "mg key v t": false, "mg Tkey v": false, "mg key  ": false, "mg": false,
		"ms key 1 C7": true, "ms Ckey 1 T30": false, "md key I": true, "md key": false,
		"incr key 1": true, "cas key 0 0 1 7": true, "set key 0 0 1": false,
	} {
		if got := s.lineCost([]byte(line), len("v\r\n")); (got >= editCost) != edits {
			t.Errorf("%s: got the cost %d", line, got)
		}
	}
}
