package sim

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// unmeasured marks a gap in Matrix.oneWay.
const unmeasured time.Duration = -1

func isGap(cell string) bool {
	if rest, negative := strings.CutPrefix(cell, "-1"); negative {
		return rest == "" || slices.Contains([]string{".", ","}, strings.TrimRight(rest, "0"))
	}
	return slices.Contains([]string{"", "-", "na", "n/a", "nan", "-nan"}, strings.ToLower(cell))
}

// maxMatchedSites bounds the square that matchSites builds, which can be far larger than its file.
const maxMatchedSites = 5000

// matchSites turns named rows of equal length into a square whose rows are in the order of its columns. Sites without a
// column come last. The cells of missing rows and columns are gaps.
func (t *table) matchSites(m *Matrix) error {
	if slices.EqualFunc(t.rows, m.Sites, func(row tableRow, site string) bool { return strings.EqualFold(row.cells[0], site) }) {
		return nil
	}
	first, columns := t.rows[0], m.n
	rows := make([]tableRow, columns)
	for _, row := range t.rows {
		switch i := slices.IndexFunc(m.Sites, func(site string) bool { return strings.EqualFold(site, row.cells[0]) }); {
		case len(rows) > maxMatchedSites:
			return t.errorf(row, "the rows and columns differ, and exceed the limit of %d sites", maxMatchedSites)
		case i < 0:
			m.Sites, rows = append(m.Sites, row.cells[0]), append(rows, row)
		case rows[i].cells != nil:
			return t.errorf(row, "the site %q already has a row, on line %d", row.cells[0], rows[i].line)
		default:
			rows[i] = row
		}
	}
	if m.n = len(rows); m.n == columns+len(t.rows) {
		return t.errorf(first, "no row has the name of a column; the first row is named %q, and the first column %q", first.cells[0], m.Sites[0])
	}
	for i, row := range rows {
		if i >= columns || row.cells == nil {
			m.partial = append(m.partial, m.Sites[i])
		}
		rows[i] = tableRow{cmp.Or(row.line, first.line), make([]string, 1+m.n)}
		copy(rows[i].cells, row.cells)
	}
	t.rows = rows
	return nil
}

// isTabbedSquareWithGaps reports whether tabs divide the lines into a square with empty cells. Splitting at any white
// space would drop those cells.
func isTabbedSquareWithGaps(lines []string) bool {
	lines = slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return line == "" })
	gaps := false
	for _, line := range lines {
		cells := strings.Split(line, "\t")
		if len(cells) != len(lines) || strings.Contains(line, " ") {
			return false
		}
		gaps = gaps || len(cells) > 2 && slices.Contains(cells, "")
	}
	return gaps
}

// mayBeHeader reports whether the first row and column, which were taken for values, could be numeric site names.
func (t *table) mayBeHeader() bool {
	first := t.rows[0].cells
	for i := 1; i < len(first); i++ {
		if first[i] != t.rows[i].cells[0] || slices.Contains(first[:i], first[i]) {
			return false
		}
	}
	// Any symmetric matrix starts with 0 and has equal first row and column, so it takes consecutive numbers to doubt it.
	return first[0] == "" || first[0] == "0" && len(first) > 2 && countsUp(first[1:])
}

// countsUp reports whether the cells are consecutive numbers from 0 or 1.
func countsUp(cells []string) bool {
	fromZero, fromOne := true, true
	for i, c := range cells {
		fromZero, fromOne = fromZero && c == strconv.Itoa(i), fromOne && c == strconv.Itoa(i+1)
	}
	return fromZero || fromOne
}

// mayLackDiagonal reports whether the matrix is a triangle that has lost an empty diagonal. Such a triangle has an empty
// row and column, which readTable drops, so that round trips between different sites move onto the diagonal.
func (m *Matrix) mayLackDiagonal() bool {
	var above, below, diagonal bool
	for k, d := range m.oneWay {
		i, j := k/m.n, k%m.n
		above = above || i < j && d != unmeasured
		below = below || i > j && d != unmeasured
		diagonal = diagonal || i == j && d > 0
	}
	return len(m.Sites) == 0 && diagonal && above != below
}

// startsWithValues reports whether the first row has values, although it has gaps. A header of numbered sites also
// starts with an empty cell, but its numbers count up, or its diagonal has values.
func (t *table) startsWithValues() bool {
	first := t.rows[0].cells
	if slices.ContainsFunc(first, func(c string) bool { return !isGap(c) && !looksNumeric(c) }) {
		return false
	}
	if !isGap(first[0]) {
		return true
	}
	second := t.rows[1].cells
	return len(second) > 1 && isGap(second[1]) && !countsUp(first[1:])
}

// fillGaps gives the diagonal 0, and any other gap the value of the opposite direction. If that is missing too, it uses
// the fastest path through one other site.
func (t *table) fillGaps(m *Matrix) error {
	if m.mayLackDiagonal() {
		return t.errorf(t.rows[0], "the number of sites in this triangular matrix is ambiguous; write 0 on the diagonal, or name the rows and columns")
	}
	m.ambiguous = len(m.Sites) == 0 && t.mayBeHeader()
	for k, d := range m.oneWay {
		// Tools fill the unused half of a triangular matrix with zeros, which would halve every round trip.
		if d == 0 && m.oneWay[k%m.n*m.n+k/m.n] > 0 {
			m.oneWay[k] = unmeasured
		}
	}
	for k, d := range m.oneWay {
		switch i, j := k/m.n, k%m.n; {
		case d != unmeasured:
		case i == j:
			m.oneWay[k] = 0
		default:
			m.oneWay[k] = m.oneWay[j*m.n+i]
			m.gaps++
		}
	}
	measured := slices.Clone(m.oneWay)
	for k, d := range measured {
		if d != unmeasured {
			continue
		}
		i, j, best := k/m.n, k%m.n, forever
		for via := range m.n {
			if a, b := measured[i*m.n+via], measured[via*m.n+j]; a != unmeasured && b != unmeasured {
				best = min(best, a+b)
			}
		}
		if best == forever {
			return t.errorf(t.rows[i], "value %d is missing in both directions, and no other site has values for both sites; add the value, or remove one of the sites", j+1)
		}
		m.oneWay[k] = best
	}
	return nil
}
