package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/chordkv/chord/cmd/chord/internal/format"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/node"
)

// shownPairs is how many pairs a dry run shows.
const shownPairs = 10

// dryRunJSON is what a dry run prints with -o json.
type dryRunJSON struct {
	Format    format.Name       `json:"format"`
	First     []format.JSONPair `json:"first"`
	Pairs     int64             `json:"pairs"`
	Bad       int64             `json:"bad"`
	LeftOut   map[string]int64  `json:"left_out"`
	Databases keysByDatabase    `json:"databases,omitempty"`
	Grew      bool              `json:"grew,omitempty"`
}

// dryRun shows how a file is read. It asks no ring, so that one can look before there is one.
func (a *app) dryRun(ctx context.Context, in *input, name format.Name) error {
	l := defaultLimits()
	o := l.readOptions(func(text string) { a.Note("%s", text) })
	o.CheckOnly, in.limits = true, l
	entries, err := a.openVerified(ctx, in, name, o)
	if err != nil {
		return err
	}
	if !a.JSON() {
		a.Printf("format %s\n", entries.Format())
	}
	out := dryRunJSON{Format: entries.Format(), First: []format.JSONPair{}, LeftOut: make(map[string]int64), Databases: make(keysByDatabase)}
	reports := &badLines{a: a, left: maxReports}
	err = entries.Each(func(e format.Entry) error {
		for _, what := range e.LeftOut {
			out.LeftOut[what]++
		}
		if err := l.checkEntry(e); err != nil {
			out.Bad++
			reports.report(err)
		} else if !e.Skip {
			out.Databases.add(e.Key)
			if out.Pairs++; out.Pairs <= shownPairs {
				out.First = append(out.First, a.showPair(e.Pair, e.Large != nil))
			}
		}
		return context.Cause(ctx)
	})
	if err = cmp.Or(err, in.checkLastLine(entries)); err != nil {
		return err
	}
	out.Grew = in.grown()
	out.Databases = out.Databases.worthShowing(out.Format)
	if a.JSON() {
		err = a.PrintJSON(out)
	} else {
		a.Printf("dry run: %s valid under the default size limits, %s malformed; nothing was sent\n", cli.Plural(out.Pairs, "pair"), cli.GroupDigits(out.Bad))
		a.printDatabases(out.Databases)
		a.noteLeftOut(out.LeftOut)
	}
	if err == nil && out.Bad > 0 {
		return cli.Usagef("%s contains malformed entries (%s in total)", in.name, cli.GroupDigits(out.Bad))
	}
	if err == nil && in.strict {
		return cmp.Or(checkNothingLost(out.LeftOut), in.checkNotGrown())
	}
	return err
}

// cut shortens a text that is longer than anyone reads.
func cut(text []byte) string {
	const most = 64
	if len(text) <= most {
		return string(text)
	}
	return strings.ToValidUTF8(string(text[:most]), "") + "..."
}

// showPair prints a pair for people, cut where it is long, and returns it for JSON. The elements of a large
// collection are omitted.
func (a *app) showPair(p format.Pair, large bool) (j format.JSONPair) {
	const longest = 1 << 20 // formatting a longer collection only to cut it would take far more memory than importing it
	if !a.JSON() && p.Form != node.Plain && len(p.Value) > longest {
		p.Value, large = nil, true
	}
	j.Key, j.KeyBase64 = format.TextOrBase64(p.Key)
	if j.SetValue(p.Value, p.Flags, p.Form); large {
		j.Value = nil
	}
	j.Expires, j.Manifest = format.ExpiryText(p.Expires), p.Manifest
	if !a.JSON() {
		until := ""
		if j.Expires != nil {
			until = ", expires " + *j.Expires
		}
		value := format.QuoteKey(p.Value)
		if text, encoded := format.CollectionJSON(p.Form, p.Value, ","); large {
			value = "large " + p.Form.String()
		} else if encoded {
			value = fmt.Sprintf("%v in base64 %s", p.Form, cut(text))
		} else if text != nil {
			value = fmt.Sprintf("%v %s", p.Form, cut(cli.EscapeJSON(text)))
		}
		fmt.Fprintf(a.Page(), "  %s = %s%s\n", format.QuoteKey(p.Key), value, until)
	}
	return j
}
