package format

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// TestFormats shows how files are read, at noon on 31 January 2026. Directives:
//
//	read FILE [format=NAME]   a file of testdata/import
//	text [format=NAME]        input: a Go string
func TestFormats(t *testing.T) {
	datadriven.RunTest(t, "testdata/formats", func(t *testing.T, d *datadriven.TestData) string {
		format := string(Auto)
		d.MaybeScanArgs(t, "format", &format)
		var file []byte
		var err error
		if d.Cmd == "read" {
			file, err = os.ReadFile(filepath.Join("testdata", "import", filepath.Base(d.CmdArgs[0].Key)))
		} else {
			var text string
			text, err = strconv.Unquote(d.Input)
			file = []byte(text)
		}
		if err != nil {
			d.Fatalf(t, "%v", err)
		}
		got := readEntries(t, bytes.NewReader(file), Name(format), false)
		if streamed := readEntries(t, bytes.NewReader(file), Name(format), true); streamed != got {
			got += "as a stream:\n" + streamed
		}
		return got
	})
}

// readEntries shows the format and the entries of a file, one a line.
func readEntries(t *testing.T, file io.Reader, name Name, stream bool) string {
	t.Helper()
	f, in, err := recognize(file, name, stream)
	if err != nil {
		return fmt.Sprintf("refused: %v\n", err)
	}
	b := &strings.Builder{}
	fmt.Fprintln(b, f.name)
	o := readOptions{
		maxBytes: 4096, pairBytes: 4096, collection: 4096, now: time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC), guessed: name == Auto,
		warn: func(text string) { fmt.Fprintln(b, "remark:", text) },
	}
	last := int64(0)
	err = f.read(in, o, func(e Entry) error {
		if e.Number <= last {
			t.Errorf("entry %d comes behind entry %d", e.Number, last)
		}
		last = e.Number
		switch {
		case e.Err != nil:
			fmt.Fprintf(b, "%s: %v\n", e.Position(), e.Err)
			return nil
		case !e.Skip:
			if text, _ := CollectionJSON(e.Form, e.Value, ", "); text != nil {
				fmt.Fprintf(b, "%q = %v %s", e.Key, e.Form, text)
				e.Form = node.Plain
			} else {
				fmt.Fprintf(b, "%q = %q", e.Key, e.Value)
			}
			if e.Expires != 0 {
				fmt.Fprintf(b, " until %s", time.UnixMilli(e.Expires).UTC().Format("2006-01-02T15:04:05.999"))
			}
			if e.Flags != 0 || e.Form != node.Plain {
				fmt.Fprintf(b, " (%v, flags %d)", e.Form, e.Flags)
			}
			fmt.Fprintln(b)
		}
		for _, what := range e.LeftOut {
			fmt.Fprintf(b, "left out: %s\n", what)
		}
		return nil
	})
	if err != nil {
		fmt.Fprintf(b, "ends: %v\n", err)
	}
	return b.String()
}

// TestTooLong: what is over the limits of the ring is refused by its place, whatever the format, and does not fill the
// memory.
func TestTooLong(t *testing.T) {
	long := strings.Repeat("x", 100<<10) // readEntries takes 4 KiB
	for _, file := range []string{
		"a\t1\nb\t" + long + "\nc\t3\n",
		`{"key":"a","value":"1"}` + "\n" + `{"key":"b","value":"` + long + `"}` + "\n",
		"a,1\nb,\"" + long + "\n",
		`[{"key":"a","flags":0,"value":""},{"key":"b","flags":0,"value":"` + long + `"}]`,
		`{"header":{},"kvs":[{"key":"YQ==","value":"MQ=="},{"key":"` + long + `"}]}`,
		`{"a":"1","b":"` + long + `"}`,
		"SET a 1\nSET b " + long + "\n",
		"*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n1\r\n*3\r\n$3\r\nSET\r\n$1\r\nb\r\n$102400\r\n" + long + "\r\n",
		"add a 0 0 1\r\n1\r\nadd b 0 0 102400\r\n" + long + "\r\n",
	} {
		got := readEntries(t, strings.NewReader(file), Auto, false)
		if !regexp.MustCompile(`(?:line|entry) [12]: the entry is longer than`).MatchString(got) || !strings.Contains(got, `"a" = `) || strings.Contains(got, `"b" = `) {
			t.Errorf("%.40q: got %.300s", file, got)
		}
	}
	hash := "*4\r\n$4\r\nHSET\r\n$1\r\nh\r\n$1\r\nf\r\n$102400\r\n" + long + "\r\n"
	for _, file := range []string{hash, `{"h":{"f":"` + long + `"}}`, `{"h":{"type":"hash","value":{"f":"` + long + `"}}}`} {
		if got, want := readEntries(t, strings.NewReader(file), Auto, false), "redis\nleft out: redis hash of more than 256 MiB\n"; got != want {
			t.Errorf("%.40q: got %.300s, want %s", file, got, want)
		}
	}
}

// TestFirstLineOfAStreamIsReadAtOnce: what follows the next one may take days.
func TestFirstLineOfAStreamIsReadAtOnce(t *testing.T) {
	for _, line := range []string{"k\tv\n", `{"key":"k","value":"v"}` + "\n", "k,v\n"} {
		r, w := io.Pipe()
		got := make(chan string)
		go func() {
			_, in, err := recognize(r, Auto, true)
			if err == nil {
				_, err = in.Peek(len(line))
			}
			got <- fmt.Sprint(err)
		}()
		if _, err := io.WriteString(w, line); err != nil {
			t.Fatal(err)
		}
		if err := <-got; err != "<nil>" {
			t.Errorf("%q: %s", line, err)
		}
		w.Close()
	}
}

// TestExportsAreRecognized: whatever the keys and values look like, what "chord export" writes is not taken for the
// file of another program, alone or with others.
func TestExportsAreRecognized(t *testing.T) {
	var pairs []Pair
	for _, k := range awkward {
		for _, v := range awkward {
			if k != "" {
				pairs = append(pairs, Pair{Key: []byte(k), Value: []byte(v)})
			}
		}
	}
	slices.SortStableFunc(pairs, func(a, b Pair) int { return ring.Hash(a.Key).Compare(ring.Hash(b.Key)) })
	check := func(format Name, pairs []Pair) {
		var file []byte
		want := fmt.Sprintln(format)
		for _, p := range pairs {
			file = format.AppendLine(file, p)
			want += fmt.Sprintf("%q = %q\n", p.Key, p.Value)
		}
		got := readEntries(t, bytes.NewReader(file), Auto, false)
		got = regexp.MustCompile(`(?m)^remark: .*\n`).ReplaceAllString(got, "")
		if got != want {
			t.Errorf("%.200q: got\n%.200s\nwant\n%.200s", file, got, want)
		}
	}
	for _, format := range []Name{JSON, TSV} {
		for i := 0; i < len(pairs); i += testtier.Pick(5, 1) {
			check(format, pairs[i:i+1])
		}
		check(format, pairs)
	}
}
