package main

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/chordkv/chord/cmd/chord/internal/format"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/observe/dash"
)

// topTable is one section of chord top. The last column is not padded, so it holds the text of unknown width.
type topTable struct {
	head  []string
	align string // for each column but the last, 'l' or 'r'
	rows  [][]string
	all   int // the number of rows before any were dropped, if the reader must learn of that
}

// topLines returns the report. If height is positive, the longest tables are shortened to fit into that many lines.
func topLines(top dash.Top, limit, height int, st cli.Style) []string {
	summary := fmt.Sprintf("%s operations per second on %s, in the 5 seconds before %s",
		rateText(top.Rate), cli.Plural(int64(len(top.Servers)), "server"), timeText(top.At))
	tables := slices.DeleteFunc([]*topTable{
		missingTable(top.Missing), serverTable(top.Servers), hotTable("KEY", firstOf(top.Keys, limit)),
		hotTable("TAG", firstOf(top.Tags, limit)), slowTable(firstOf(top.Slowest, limit)),
	}, func(t *topTable) bool { return len(t.rows) == 0 })
	total := 1
	for _, t := range tables {
		total += 2 + len(t.rows)
	}
	for ; height > 0 && total > height && len(tables) > 0; total-- {
		longest := tables[0]
		for _, t := range tables {
			if len(t.rows) >= len(longest.rows) {
				longest = t
			}
		}
		if len(longest.rows) == 1 {
			break
		}
		longest.rows = longest.rows[:len(longest.rows)-1]
	}
	lines := []string{summary}
	for _, t := range tables {
		lines = append(append(lines, ""), t.lines(st)...)
	}
	if height > 0 {
		return firstOf(lines, height)
	}
	return lines
}

func firstOf[T any](list []T, n int) []T { return list[:min(len(list), n)] }

func (t *topTable) lines(st cli.Style) (lines []string) {
	rows := append([][]string{t.head}, t.rows...)
	widths := make([]int, len(t.align))
	for _, row := range rows {
		for i := range widths {
			widths[i] = max(widths[i], utf8.RuneCountInString(row[i]))
		}
	}
	for _, row := range rows {
		var line strings.Builder
		for i, width := range widths {
			if t.align[i] == 'l' {
				width = -width
			}
			fmt.Fprintf(&line, "%*s  ", width, row[i])
		}
		lines = append(lines, strings.TrimRight(line.String()+row[len(widths)], " "))
	}
	if lines[0] = st.Bold(lines[0]); t.all > len(t.rows) {
		lines[0] += fmt.Sprintf("  (%d of %d)", len(t.rows), t.all)
	}
	return lines
}

func missingTable(missing []dash.TopMissing) *topTable {
	t := &topTable{head: []string{"NOT INCLUDED", "REASON"}, align: "l", all: len(missing)}
	for _, m := range missing {
		reason := m.Error
		if m.Reason == dash.Unreachable {
			reason = "unreachable: " + reason
		}
		if !printable(reason) {
			reason = strconv.Quote(reason)
		}
		t.rows = append(t.rows, []string{word(m.Addr), reason})
	}
	return t
}

func serverTable(servers []dash.TopServer) *topTable {
	t := &topTable{head: []string{"SERVER", "OPS/S", "P50", "P99", "PROTOCOLS"}, align: "lrrr", all: len(servers)}
	for _, s := range servers {
		var protocols []string
		for name, rate := range s.Protocols {
			if rate > 0 {
				protocols = append(protocols, word(name)+" "+shareText(rate/s.Rate))
			}
		}
		slices.Sort(protocols)
		t.rows = append(t.rows, []string{word(s.Addr), rateText(s.Rate), millisText(s.P50), millisText(s.P99), strings.Join(protocols, ", ")})
	}
	return t
}

func hotTable(kind string, names []dash.HotName) *topTable {
	t := &topTable{head: []string{"OPS/S", "SHARE", "DB", "HOTTEST " + kind + "S"}, align: "rrr"}
	for _, h := range names {
		name := word(string(h.Name))
		switch {
		case h.Size == 0:
			name = "(all keys of the database)"
		case h.Size > len(h.Name):
			name = fmt.Sprintf("%s... (%s bytes)", strconv.Quote(string(h.Name)), cli.GroupDigits(int64(h.Size)))
		}
		t.rows = append(t.rows, []string{rateText(h.Rate), shareText(h.Share), strconv.Itoa(h.Database), name})
	}
	return t
}

// maxCommandText is the length after which the remaining arguments of a command are left out.
const maxCommandText = 160

func slowTable(commands []dash.SlowCommand) *topTable {
	t := &topTable{head: []string{"TOOK", "AT", "SERVER", "PROTOCOL", "DB", "SLOWEST COMMANDS"}, align: "rlllr"}
	for _, c := range commands {
		var text strings.Builder
		for _, arg := range c.Args {
			if text.Len() > maxCommandText {
				text.WriteString("... ")
				break
			}
			text.WriteString(word(string(arg)) + " ")
		}
		if c.Batch > 1 {
			fmt.Fprintf(&text, "(in a pipeline of %d)", c.Batch)
		}
		t.rows = append(t.rows, []string{millisText(c.Took), timeText(c.At), word(c.Server), word(c.Protocol), strconv.Itoa(c.Database), text.String()})
	}
	return t
}

// word returns text that a client has chosen as one word that is safe for a terminal. It is quoted and escaped as in Go
// unless it consists of visible characters.
func word(text string) string {
	if text == "" || !printable(text) || strings.ContainsAny(text, ` "\`) {
		return strconv.Quote(text)
	}
	return text
}

func printable(text string) bool {
	return utf8.ValidString(text) && !strings.ContainsFunc(text, func(r rune) bool { return !strconv.IsPrint(r) })
}

func rateText(rate float64) string {
	if rate > 0 && rate < 10 {
		return fmt.Sprintf("%.1f", rate)
	}
	return cli.GroupDigits(int64(math.Round(rate)))
}

func shareText(share float64) string {
	if share < 0.1 {
		return fmt.Sprintf("%.1f%%", 100*share)
	}
	return fmt.Sprintf("%.0f%%", 100*share)
}

func millisText(ms float64) string {
	switch {
	case ms == 0:
		return "-"
	case ms < 10:
		return fmt.Sprintf("%.2f ms", ms)
	}
	return cli.GroupDigits(int64(math.Round(ms))) + " ms"
}

func timeText(unixMillis int64) string { return time.UnixMilli(unixMillis).Format(time.TimeOnly) }

// topJSON is dash.Top with keys and arguments as the other commands print them: as text if they are valid UTF-8, and
// otherwise in base64 under another name.
type topJSON struct {
	dash.Top
	Keys    []hotJSON  `json:"keys"`
	Tags    []hotJSON  `json:"tags"`
	Slowest []slowJSON `json:"slowest"`
}

type hotJSON struct {
	dash.HotName
	Name       *string `json:"name,omitempty"`
	NameBase64 *[]byte `json:"name_base64,omitempty"`
}

type slowJSON struct {
	dash.SlowCommand
	Args       []string `json:"args,omitempty"`
	ArgsBase64 [][]byte `json:"args_base64,omitempty"`
}

func topToJSON(top dash.Top, limit int) topJSON {
	names := func(hot []dash.HotName) []hotJSON {
		list := []hotJSON{}
		for _, h := range firstOf(hot, limit) {
			text, raw := format.TextOrBase64(h.Name)
			list = append(list, hotJSON{h, text, raw})
		}
		return list
	}
	out := topJSON{Top: top, Keys: names(top.Keys), Tags: names(top.Tags), Slowest: []slowJSON{}}
	for _, c := range firstOf(top.Slowest, limit) {
		slow := slowJSON{SlowCommand: c}
		binary := slices.ContainsFunc(c.Args, func(arg dash.Bytes) bool { return !utf8.Valid(arg) })
		for _, arg := range c.Args {
			if binary {
				slow.ArgsBase64 = append(slow.ArgsBase64, arg)
			} else {
				slow.Args = append(slow.Args, string(arg))
			}
		}
		out.Slowest = append(out.Slowest, slow)
	}
	return out
}
