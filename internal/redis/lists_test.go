package redis

import "testing"

// These are cases that the differential tests against Redis reach rarely or never.
func TestLists(t *testing.T) {
	for name, lines := range map[string][][2]string{
		"wrong type": {
			{"set s x", "+OK"},
			{"lpush s a", wrongType},
			{"lpop s", wrongType},
			{"lpop s 0", wrongType},
			{"llen s", wrongType},
			{"lmove s s left right", wrongType},
			{"rpush l a", ":1"},
			{"get l", wrongType},
			{"append l x", wrongType},
			{"incr l", wrongType},
			{"type l", "+list"},
			{"set l x", "+OK"},
			{"get l", "$1 x"},
		},
		"the expiry stays": {
			{"rpush l a b c", ":3"},
			{"expire l 100", ":1"},
			{"lpop l", "$1 a"},
			{"lset l 0 x", "+OK"},
			{"rpush l d", ":3"},
			{"rpoplpush l l", "$1 d"},
			{"ttl l", ":100"},
			{"ltrim l 1 0", "+OK"},
			{"exists l", ":0"},
			{"rpush l a", ":1"},
			{"ttl l", ":-1"},
		},
		"RESP3": {
			{"lpop l", "_"},
			{"lpop l 1", "_"},
			{"lpos l x", "_"},
			{"lpos l x count 0", "*0"},
		},
		"ranks": {
			{"rpush l a b a c a", ":5"},
			{"lpos l a rank -9223372036854775808", "-" + string(errRank)},
			{"lpos l a rank -2 count 0", "*2 :2 :0"},
			{"lrem l -9223372036854775808 a", ":3"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDB(t)
			d.resp3 = name == "RESP3"
			d.steps(lines...)
		})
	}
}
