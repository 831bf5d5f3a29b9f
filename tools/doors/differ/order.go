package differ

import (
	"bufio"
	"slices"
	"strings"
)

// anyOrder lists the commands whose reply elements may come in any order. The value is the number of consecutive
// elements that belong together.
var anyOrder = map[string]int{
	"KEYS": 1, "HGETALL": 2, "HKEYS": 1, "HVALS": 1, "HRANDFIELD": 1, "HSCAN": 1,
	"SMEMBERS": 1, "SPOP": 1, "SRANDMEMBER": 1, "SSCAN": 1, "SINTER": 1, "SUNION": 1, "SDIFF": 1,
}

// byChance lists the commands that return a random element if their last argument is omitted.
var byChance = []string{"SPOP", "SRANDMEMBER", "HRANDFIELD"}

// inOrder sorts a reply whose order is unspecified. In a reply to EXEC it sorts every nested list, because the queued
// commands are not known here.
func inOrder(c Command, reply string) string {
	name := c.name()
	if width := anyOrder[name]; width > 0 {
		return sorted(reply, width)
	}
	if name == "EXEC" {
		head, parts := partsOf(reply)
		return head + strings.Join(parts, "")
	}
	return reply
}

// sorted recursively sorts the elements of a reply. At the top level, it keeps groups of width elements together.
func sorted(reply string, width int) string {
	head, parts := partsOf(reply)
	var groups []string
	for some := range slices.Chunk(parts, width) {
		groups = append(groups, strings.Join(some, ""))
	}
	slices.Sort(groups)
	return head + strings.Join(groups, "")
}

// partsOf splits an aggregate reply into its header line and its elements, and sorts each element. Any other reply is
// returned whole as head.
func partsOf(reply string) (head string, parts []string) {
	if reply == "" || !strings.Contains("*~%", reply[:1]) {
		return reply, nil
	}
	head, rest, _ := strings.Cut(reply, "\n")
	in := bufio.NewReader(strings.NewReader(rest))
	for {
		part, err := readRESP(in)
		if err != nil {
			return head + "\n", append(parts, part) // part is empty unless the reply was truncated
		}
		parts = append(parts, sorted(part, 1))
	}
}
