package sim

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"
)

// maxRoundTrip is the largest value that a matrix file may have: more than any network takes, and far from overflow.
const maxRoundTrip = time.Hour

// Matrix is a latency model based on measured round-trip times between sites. Hosts are assigned to the sites
// round-robin, in the order of their numbers.
type Matrix struct {
	Sites  []string        // site names; empty if the file has none
	n      int             // how many there are
	oneWay []time.Duration // from site i to site j at i*n+j
	gaps   int             // values outside the diagonal that the file lacks

	ambiguous bool     // the first site may be a header of numeric names
	partial   []string // sites that have only a row or only a column
}

// ReadMatrix reads a square matrix of round-trip times in milliseconds from the named file, with one row per sender.
// The file may start with a header row of site names. A file with a header row may also repeat the names in its first
// column. Cells are separated by white space, commas, semicolons or tabs. The matrix need not be symmetric. Values must
// be between 0 and one hour. Errors include the file name and line.
//
// Named rows may be in any order, and a site may have only a row or only a column.
//
// A cell that is empty, "-", "N/A", "nan" or -1 is 0 on the diagonal. Elsewhere it gets the value of the opposite direction, or
// else of the fastest path through one other site. A 0 also gets the value of the opposite direction, if there is one.
func ReadMatrix(name string) (*Matrix, error) { return readMatrix(name, "") }

// readMatrix is ReadMatrix for a value of LatencySpec.Unit.
func readMatrix(name, unit string) (*Matrix, error) {
	t, err := readTable(name)
	if err != nil {
		return nil, fmt.Errorf("latency matrix: %w", err)
	}
	m, err := t.matrix(unit)
	if err != nil {
		return nil, fmt.Errorf("latency matrix: %w", err)
	}
	return m, nil
}

// Len returns the number of sites.
func (m *Matrix) Len() int { return m.n }

// RTT returns the round-trip time between sites i and j: the mean of the matrix entries for the two directions.
func (m *Matrix) RTT(i, j int) time.Duration { return m.oneWay[i*m.n+j] + m.oneWay[j*m.n+i] }

func (t *table) matrix(unit string) (*Matrix, error) {
	if len(t.rows) == 0 {
		return nil, fmt.Errorf("the file %s is empty", t.name)
	}
	m := &Matrix{n: len(t.rows[0].cells)}
	named := 0 // cells before the values of a row
	if head := t.rows[0]; len(t.rows) > 1 && t.isHead(head.cells) && !t.startsWithValues() {
		t.rows = t.rows[1:]
		if first := t.rows[0].cells; len(t.rows) != m.n || len(first) != m.n || !looksNumeric(first[0]) && !isGap(first[0]) { // else the names are above the values alone
			m.n, named = m.n-1, 1
		}
		if m.Sites = head.cells[named:]; m.n == 0 {
			return nil, t.errorf(head, "the header has no site names")
		}
	}
	for i, row := range t.rows {
		switch n := len(row.cells) - named; {
		case n != m.n:
			return nil, t.errorf(row, "the row has %d values, but the first row has %d; values must be separated by %s", n, m.n, t.separatedBy())
		case i == m.n && named == 0:
			return nil, t.errorf(row, "the matrix must be square, but has more than %d rows of %d values", m.n, m.n)
		}
	}
	if named > 0 {
		if err := t.matchSites(m); err != nil {
			return nil, err
		}
	}
	if rows := len(t.rows); rows != m.n {
		return nil, t.errorf(t.rows[rows-1], "the matrix must be square, but has only %d rows of %d values", rows, m.n)
	}
	return m, t.roundTrips(m, named, unit)
}

// isHead reports whether a first row has names instead of numbers.
func (t *table) isHead(cells []string) bool {
	name := func(c string) bool {
		_, err := strconv.ParseFloat(c, 64)
		return err != nil && !errors.Is(err, strconv.ErrRange) && !looksNumeric(c)
	}
	return name(cells[0]) || t.separator != ' ' && slices.ContainsFunc(cells, name)
}

// roundTrips reads the values of a square.
func (t *table) roundTrips(m *Matrix, named int, unit string) error {
	scale, unitName := time.Millisecond, "milliseconds"
	switch unit {
	case "s":
		scale, unitName = time.Second, "seconds"
	case "us":
		scale, unitName = time.Microsecond, "microseconds"
	}
	numbers := t.numbersOf(named, named+m.n)
	for _, row := range t.rows {
		for i, cell := range row.cells[named:] {
			if isGap(cell) {
				m.oneWay = append(m.oneWay, unmeasured)
				continue
			}
			rtt, err := numbers.parse(cell)
			if err != nil {
				return t.errorf(row, "value %d: %w", i+1, err)
			}
			if most := float64(maxRoundTrip / scale); !(rtt >= 0 && rtt <= most) { // NaN too
				return t.errorf(row, "value %d must be between 0 and %v %s, but is %s", i+1, most, unitName, cell)
			}
			m.oneWay = append(m.oneWay, time.Duration(math.Round(rtt*float64(scale)))/2)
		}
	}
	return t.fillGaps(m)
}
