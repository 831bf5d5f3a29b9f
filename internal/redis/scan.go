package redis

import (
	"bytes"
	"strconv"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/redis/redisfloat"
	"github.com/chordkv/chord/node"
)

const scanDiffers = "patterns are limited to 1,024 bytes"

// maxPattern limits the length of a pattern. Matching takes time proportional to the length of the pattern times that
// of the item, and items can be much longer than keys.
const maxPattern = 1024

// scanItems returns the ParseKey of HSCAN, SSCAN or ZSCAN.
func scanItems(form node.Form) func([][]byte) (Change, error) {
	return func(args [][]byte) (Change, error) {
		cursor, err := strconv.ParseUint(string(args[1]), 10, 64)
		if err != nil {
			return nil, Error("ERR invalid cursor")
		}
		pattern, count, bare, err := parseItemScan(args[2:], form)
		return readCollection(form, func(c *collection.Collection, w *Reply) {
			if err != nil && c.Len() > 0 { // Redis checks the options only if the key exists
				w.Fail(err)
				return
			}
			list, next := c.Scan(cursor, count)
			width := 1
			if form != node.Set {
				width = 2
			}
			var found items
			like := Matcher{Pattern: pattern}
			for i := 0; i < len(list); i += width {
				if !like.Match(list[i]) {
					continue
				}
				found = append(found, list[i])
				if score, ok := scoreIn(form, list[i+width-1]); ok {
					found = append(found, redisfloat.AppendScore(nil, score)) // a string in RESP3 too
				} else if width == 2 && !bare {
					found = append(found, list[i+1])
				}
			}
			if err := like.Err(); err != nil {
				w.Fail(err)
				return
			}
			w.Array(2)
			w.Text(strconv.FormatUint(next, 10))
			w.Bulks(found)
		}), nil
	}
}

// scoreIn decodes item as a score, if the collection is a sorted set.
func scoreIn(form node.Form, item []byte) (float64, bool) {
	if form != node.SortedSet {
		return 0, false
	}
	return collection.Score(item)
}

// parseItemScan parses the options of HSCAN, SSCAN and ZSCAN. bare means NOVALUES.
func parseItemScan(args [][]byte, form node.Form) (pattern []byte, count int, bare bool, err error) {
	count = 10
	for len(args) > 0 {
		switch word := string(bytes.ToUpper(args[0])); {
		case word == "NOVALUES" && form == node.Hash:
			bare, args = true, args[1:]
			continue
		case word == "TYPE":
			return nil, 0, false, ErrSyntax
		}
		n := min(2, len(args))
		like, _, many, err := ParseScan(args[:n])
		switch {
		case err != nil:
			return nil, 0, false, err
		case len(like) > maxPattern:
			return nil, 0, false, Error("ERR the pattern is longer than 1,024 bytes")
		case like != nil:
			pattern = like
		default:
			count = many
		}
		args = args[n:]
	}
	return pattern, count, bare, nil
}

// ParseScan parses the options of SCAN. pattern is nil without MATCH, and form is the argument of TYPE in lower case.
func ParseScan(args [][]byte) (pattern []byte, form string, count int, err error) {
	count = 10
	for ; len(args) > 0; args = args[2:] {
		if len(args) == 1 {
			return nil, "", 0, ErrSyntax
		}
		switch string(bytes.ToUpper(args[0])) {
		case "COUNT":
			n, ok := ParseInt(args[1])
			if !ok {
				return nil, "", 0, ErrInteger
			}
			if n < 1 {
				return nil, "", 0, ErrSyntax
			}
			count = int(min(n, maxScanCount))
		case "MATCH":
			pattern = args[1]
		case "TYPE":
			form = string(bytes.ToLower(args[1]))
		default:
			return nil, "", 0, ErrSyntax
		}
	}
	return pattern, form, count, nil
}

// maxScanCount caps COUNT, so that a page of 1 KiB key names fits in 32 MiB.
const maxScanCount = 32 << 10
