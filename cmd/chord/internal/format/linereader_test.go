package format

import (
	"bufio"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

func TestLineReader(t *testing.T) {
	long := strings.Repeat("x", 300<<10) // longer than the reader's buffer
	text := "one\n\nthree\r\n" + long + "\n" + strings.Repeat("y", 400<<10) + "\nsix\nlast"
	type got struct {
		line   string
		number int64
		err    error
	}
	want := []got{
		{"one", 1, nil}, {"", 2, nil}, {"three\r", 3, nil}, {long, 4, nil}, {"", 5, errTooLong}, {"six", 6, nil}, {"last", 7, nil}, {"", 7, io.EOF},
	}
	for name, source := range map[string]io.Reader{"whole": strings.NewReader(text), "dribble": iotest.HalfReader(strings.NewReader(text))} {
		r := lineReader{r: bufio.NewReader(source), max: len(long)}
		for _, w := range want {
			line, err := r.read()
			if string(line) != w.line || r.line != w.number || !errors.Is(err, w.err) {
				t.Fatalf("%s: got line %d of %d bytes, error %v; want line %d of %d bytes, error %v",
					name, r.line, len(line), err, w.number, len(w.line), w.err)
			}
		}
	}
}

func TestLineReaderReportsReadErrors(t *testing.T) {
	broken := errors.New("disk on fire")
	r := lineReader{r: bufio.NewReader(io.MultiReader(strings.NewReader("one\ntw"), iotest.ErrReader(broken))), max: 100}
	if _, err := r.read(); err != nil {
		t.Fatal(err)
	}
	if _, err := r.read(); !errors.Is(err, broken) {
		t.Fatalf("got %v, want %v", err, broken)
	}
}

// A line with a collection is returned intact, whether the limit for other lines is below or above the buffer size.
func TestLineReaderKeepsLongCollections(t *testing.T) {
	const buffer = 4096
	line := `{"key":"k","value":[` + strings.Repeat(`"element",`, 2000) + `"last"]}`
	for _, limit := range []int{100, buffer - 2, buffer - 1, buffer, 2 * buffer} {
		r := lineReader{r: bufio.NewReaderSize(strings.NewReader(line+"\n"), buffer), max: limit, collection: len(line)}
		if got, err := r.read(); err != nil || string(got) != line {
			t.Errorf("limit %d: got %d bytes, error %v; want all %d bytes", limit, len(got), err, len(line))
		}
	}
}
