package sim

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// numbers reads the numbers of a table. comma and point say whether these are known to be the decimal sign.
type numbers struct{ comma, point bool }

// groupSigns are what stands between groups of digits, or is the decimal sign.
const groupSigns = ",.'’ \u00a0\u202f"

// thousands matches what may be a number whose digits are in groups of three.
var thousands = regexp.MustCompile(`^[+-]?[1-9]\d{0,2}([` + groupSigns + `]\d{3})+([.,]\d*)?$`)

// numbersOf looks at the cells of a table that have numbers for what a single one does not say: 1,234 may be a thousand
// times as much beside 12, but not beside 0,5. A point is the decimal sign, but where spreadsheets write semicolons,
// because the comma is.
func (t *table) numbersOf(from, to int) numbers {
	n := numbers{point: t.separator != ';'}
	for _, row := range t.rows {
		for _, c := range row.cells[min(from, len(row.cells)):min(to, len(row.cells))] {
			if strings.Count(c, ",")+strings.Count(c, ".") == 1 && looksNumeric(c) && !thousands.MatchString(c) {
				n.comma = n.comma || strings.Contains(c, ",")
				n.point = n.point || strings.Contains(c, ".")
			}
		}
	}
	return n
}

// parse reads a number, which may be infinite. It refuses what may be a thousand times as much.
func (n numbers) parse(cell string) (float64, error) {
	if strings.ContainsAny(cell, groupSigns) && thousands.MatchString(cell) && !n.isDecimal(cell) {
		return 0, fmt.Errorf("%q may have thousands separators; remove any such separators, and use a point as the decimal separator", cell)
	}
	x, err := strconv.ParseFloat(strings.Replace(cell, ",", ".", 1), 64)
	if err != nil && !errors.Is(err, strconv.ErrRange) {
		return 0, fmt.Errorf("%q is not a number", cell)
	}
	return x, nil
}

// isDecimal reports whether the only sign between the digits of a cell is known to be the decimal one.
func (n numbers) isDecimal(cell string) bool {
	first := strings.IndexAny(cell, groupSigns)
	switch {
	case first != strings.LastIndexAny(cell, groupSigns):
		return false
	case cell[first] == ',':
		return n.comma
	}
	return cell[first] == '.' && n.point && !n.comma
}
