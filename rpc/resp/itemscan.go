package resp

import (
	"bytes"
	"strconv"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/redisfloat"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/channels"
)

const scanDiffers = "a pattern has at most 1,024 bytes"

// maxPattern is how many bytes a pattern may have. Items can be longer than keys, and the time it takes to compare them
// grows with both.
const maxPattern = 1024

// scanItems returns the key of HSCAN, SSCAN and ZSCAN.
func scanItems(form node.Form) func([][]byte) (change, error) {
	return func(args [][]byte) (change, error) {
		cursor, err := strconv.ParseUint(string(args[1]), 10, 64)
		if err != nil {
			return nil, failure("ERR invalid cursor")
		}
		pattern, count, bare, err := parseItemScan(args[2:], form)
		return look(form, func(c *collection.Collection, w *reply) {
			if err != nil && c.Len() > 0 { // what is wrong is said only if there is a value
				w.fail(err)
				return
			}
			list, next := c.Scan(cursor, count)
			width := 1
			if form != node.Set {
				width = 2
			}
			var found items
			for i := 0; i < len(list); i += width {
				if pattern != nil && !channels.Match(pattern, list[i]) {
					continue
				}
				found = append(found, list[i])
				if score, ok := scoreIn(form, list[i+width-1]); ok {
					found = append(found, redisfloat.AppendScore(nil, score)) // a string in RESP3 too
				} else if width == 2 && !bare {
					found = append(found, list[i+1])
				}
			}
			w.array(2)
			w.text(strconv.FormatUint(next, 10))
			w.bulks(found)
		}), nil
	}
}

// scoreIn reads an item that is the score of a sorted set.
func scoreIn(form node.Form, item []byte) (float64, bool) {
	if form != node.SortedSet {
		return 0, false
	}
	return collection.Score(item)
}

// parseItemScan reads the options; bare is NOVALUES.
func parseItemScan(args [][]byte, form node.Form) (pattern []byte, count int, bare bool, err error) {
	count = 10
	for len(args) > 0 {
		switch word := string(bytes.ToUpper(args[0])); {
		case word == "NOVALUES" && form == node.Hash:
			bare, args = true, args[1:]
			continue
		case word == "TYPE":
			return nil, 0, false, errSyntax
		}
		n := min(2, len(args))
		like, _, many, err := parseScan(args[:n])
		switch {
		case err != nil:
			return nil, 0, false, err
		case len(like) > maxPattern:
			return nil, 0, false, failure("ERR the pattern is longer than 1,024 bytes")
		case like != nil:
			pattern = like
		default:
			count = many
		}
		args = args[n:]
	}
	return pattern, count, bare, nil
}
