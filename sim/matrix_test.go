package sim_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/sim"
)

func writeFile(t *testing.T, text string) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "in.txt")
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

func TestMatrixFormats(t *testing.T) {
	for _, test := range []struct {
		name, text string
		sites      []string
	}{
		{"white space", "# asymmetric: taken as it is\n0.5 10 20\n12\t0.5 30\n\n20 30 0\n", nil},
		{"commas with names", "from,a,b,c\na,0.5,10,20\nb, 12, 0.5, 30\nc,20,30,0\n", []string{"a", "b", "c"}},
		{"without a last newline, and carriage returns", "0.5 10 20\r\n12 0.5 30\r\n20 30 0", nil},
		{"old Macintosh", "0.5 10 20\r12 0.5 30\r20 30 0\r", nil},
		{"commas without names", "0.5,10,20\n12,0.5,30\n20,30,0\n", nil},
		{"names above alone", "a,b,c\n0.5,10,20\n12,0.5,30\n20,30,0\n", []string{"a", "b", "c"}},
		{"numbers as names", ",1,2,3\n1,0.5,10,20\n2,12,0.5,30\n3,20,30,0\n", []string{"1", "2", "3"}},
		{"German spreadsheet", "site;a;b;c\r\na;0,5;10;20\r\nb;12;0,500;30\r\nc;20;30;0\r\n", []string{"a", "b", "c"}},
		{"tabs, a title, empty rows and columns", "Round trips, March\t\t\t\t\n\t\t\t\t\n\ta\tb\tc\t\na\t0,5\t10\t20\t\nb\t12\t0,5\t30\t\nc\t20\t30\t0\t\n", []string{"a", "b", "c"}},
		{"quoted", "\ufeff\"\",\"a\",\"b\",\"c\"\n\"a\",\"0,5\",\"10\",\"20\"\n\"b\",\"12\",\"0,5\",\"30\"\n\"c\",\"20\",\"30\",\"0\"\n", []string{"a", "b", "c"}},
		{"white space and decimal commas", "0,5 10 20\n12 0,5 30\n20 30 0\n", nil},
	} {
		m, err := sim.ReadMatrix(writeFile(t, test.text))
		if err != nil {
			t.Errorf("%s: %v", test.name, err)
			continue
		}
		if m.Len() != 3 || !slices.Equal(m.Sites, test.sites) {
			t.Errorf("%s: got %d sites %v, want 3 %v", test.name, m.Len(), m.Sites, test.sites)
		}
		for _, way := range []struct {
			from, to int
			want     time.Duration
		}{
			{0, 1, 5 * time.Millisecond},
			{1, 0, 6 * time.Millisecond},
			{0, 0, 250 * time.Microsecond},
			{2, 2, 0},
			{3, 7, 5 * time.Millisecond}, // hosts 3 and 7 are at the sites 0 and 1
		} {
			if got := m.OneWay(way.from, way.to, nil); got != way.want {
				t.Errorf("%s: %d to %d: got %v, want %v", test.name, way.from, way.to, got, way.want)
			}
		}
		if got, want := m.RTT(1, 0), 11*time.Millisecond; got != want {
			t.Errorf("%s: round trip: got %v, want %v", test.name, got, want)
		}
	}
}

func TestMatrixErrors(t *testing.T) {
	for _, test := range []struct{ text, want string }{
		{"", " is empty"},
		{"0 1\n1 -1.5\n", ":2: value 2 must be between 0 and"},
		{"0 1\n-10 0\n", ":2: value 1 must be between 0 and"},
		{"0 +Inf\n1 0\n", ":1: value 2 must be between 0 and"},
		{"0 1e999\n1 0\n", ":1: value 2 must be between 0 and"},
		{"0 1\n1 x\n", `:2: value 2: "x" is not a number`},
		{"0 1\n\n1\n", ":3: the row has 1 values, but the first row has 2"},
		{"0 1\n1 0 3\n", ":2: the row has 3 values, but the first row has 2"},
		{"0 1 2\n1 0 2\n", ":2: the matrix must be square, but has only 2 rows of 3 values"},
		{"0 1\n1 0\n2 2\n", ":3: the matrix must be square, but has more than 2 rows"},
		{"from,a,b\na,0,\nb,,0\n", ":2: value 2 is missing in both directions"},
		{",10,20\n,,30\n,,\n", ":1: the number of sites in this triangular matrix is ambiguous"},
		{",,\n10,,\n20,30,\n", ":2: the number of sites in this triangular matrix is ambiguous"},
		{"from,a,b\nc,0,1\nd,1,0\n", ":2: no row has the name of a column"},
		{"from,a,b\na,0,1\nA,1,0\n", `:3: the site "A" already has a row, on line 2`},
		{"0 1\n" + strings.Repeat("1 ", 1<<20), ":2: the line is longer than the limit"},
		{"from,a,b\na 0 1\n", ":2: the row has 0 values, but the first row has 2; values must be separated by commas"},
		{"0 1\n1,0\n", ":2: the row has 2 values, but the first row has 1; values must be separated by commas"},
		{"a;b\n0;1.234,5\n1;0\n", `:2: value 2: "1.234,5" may have thousands separators`},
		{"0;1.234\n34;0\n", `:1: value 2: "1.234" may have thousands separators`},
		{"0,5;1.234\n34;0\n", `:1: value 2: "1.234" may have thousands separators`},
		{"0;1 234\n34;0\n", `:1: value 2: "1 234" may have thousands separators`},
		{"a,b\n0,\"1,234\"\n34,0\n", `:2: value 2: "1,234" may have thousands separators`},
		{"0,1\n#REF!,0\n", `:2: value 1: "#REF!" is not a number`},
		{"a,b\n0,\"1\n34,0\n", `:2: extraneous or missing " in quoted-field`},
		{"a,0,5,10\n", ":1: "},
	} {
		name := writeFile(t, test.text)
		_, err := sim.ReadMatrix(name)
		if err == nil || !strings.Contains(err.Error(), name+test.want) {
			t.Errorf("%q: got %v, want FILE%s", test.text, err, test.want)
		}
	}
}

// The published data sets that the reader is for: PlanetLab's from NetLatency (Zhu et al., IEEE/ACM ToN 25, 2017),
// those of the clouds from fantoch. They are not part of the project; CHORDSIM_DATA names the directory where they are.
func TestPublishedMatrices(t *testing.T) {
	dir := os.Getenv("CHORDSIM_DATA")
	if dir == "" {
		t.Skip("CHORDSIM_DATA is not set")
	}
	for _, test := range []struct {
		file   string
		sites  int
		median time.Duration
	}{
		{"planetlab-490-rtt-ms.txt", 490, 135 * time.Millisecond},
		{"aws-19-regions-rtt-ms.csv", 19, 0},
		{"gcp-20-regions-rtt-ms.csv", 20, 0},
	} {
		m, err := sim.ReadMatrix(filepath.Join(dir, test.file))
		if err != nil {
			t.Errorf("%v", err)
			continue
		}
		if m.Len() != test.sites {
			t.Errorf("%s: got %d sites, want %d", test.file, m.Len(), test.sites)
		}
		var rtts []time.Duration
		for i := range m.Len() {
			for j := range i {
				rtts = append(rtts, m.RTT(i, j))
			}
		}
		slices.Sort(rtts)
		if got := rtts[len(rtts)/2]; test.median > 0 && (got-test.median).Abs() > 2*time.Millisecond {
			t.Errorf("%s: median %v, want %v", test.file, got, test.median)
		}
	}
}

func TestMatrixGaps(t *testing.T) {
	for text, want := range map[string]time.Duration{ // between the first and the last site
		"from,a,b,c\na,,10,40\nb,10,,20\nc,50,20,\n": 45,
		"a,b,c\n,10,40\n10,,20\n50,20,\n":            45,
		",10,40\n10,,20\n50,20,\n":                   45,
		",1,2,3\n1,,10,40\n2,10,,20\n3,50,20,\n":     45,
		"0,10,\n10,0,20\n50,20,0\n":                  50,
		"\t10\t40\n10\t\t20\n50\t20\t\n":             45,
		"0\t\t10\t40\n10\t0\t20\n50\t20\t0\n":        45,
		"0,,\n10,0,\n50,20,0\n":                      50,
		",a,b,c\na,,10,40\nb,,,20\nc,,,\n":           40,
		"0,10,40\n0,0,20\n0,0,0\n":                   40,
		"0 10 -1\n10 NaN 20\n-1.0 20 nan\n":          30,
		"from,a,b,c\nc,50,20,\na,,10,40\nb,10,,20\n": 45,
		"from,a,b\na,,10\nc,50,20\n":                 50,
		"from,a,b,c\na,,10,40\n":                     40,
		"- 10 N/A\n10 - 20\nN/A 20 -\n":              30,
	} {
		m, err := sim.ReadMatrix(writeFile(t, text))
		if err != nil {
			t.Errorf("%q: %v", text, err)
		} else if m.Len() != 3 || m.RTT(1, 1) != 0 || m.RTT(0, 2) != want*time.Millisecond {
			t.Errorf("%q: got %+v, want three sites and %d ms", text, m, want)
		}
	}
}

func TestMatrixWarnsOfNumericNames(t *testing.T) {
	for corner, want := range map[string]struct{ sites, warnings int }{"": {4, 1}, "0": {4, 0}, "site": {3, 0}} {
		file := writeFile(t, corner+",701,3356,174\n701,,10,40\n3356,10,,20\n174,50,20,\n")
		m, err := sim.ReadMatrix(file)
		if err != nil {
			t.Fatal(err)
		}
		s := sim.DefaultScenario()
		s.Network.Latency = sim.LatencySpec{Model: sim.LatencyMatrix, File: file}
		if got := s.Warnings(); m.Len() != want.sites || len(got) != want.warnings {
			t.Errorf("first cell %q: got %d sites and the warnings %q, want %+v", corner, m.Len(), got, want)
		}
	}
}

func TestMatrixWarnings(t *testing.T) {
	const numbered = ",1,2,3\n1,0,100,200\n2,100,0,150\n3,200,150,0\n"
	for _, test := range []struct{ text, unit, want string }{
		{"0,100000\n100000,0\n", "", "is 1m40s; if the file is in microseconds"},
		{"0,100000\n100000,0\n", "us", ""},
		{"0,100\n100,0\n", "s", "if the file is in milliseconds"},
		{"0" + numbered, "", "one of 4 sites"},
		{"0.0" + numbered, "", ""},
		{"0,100,200\n0,0,150\n0,0,0\n", "", "3 of the values were missing or 0"},
	} {
		s := sim.DefaultScenario()
		s.Network.Latency = sim.LatencySpec{Model: sim.LatencyMatrix, File: writeFile(t, test.text), Unit: test.unit}
		if got := s.Warnings(); len(got) != min(1, len(test.want)) || !strings.Contains(strings.Join(got, ""), test.want) {
			t.Errorf("%q in %q: got the warnings %q, want %q", test.text, test.unit, got, test.want)
		}
	}
}

func TestMatrixWarnsOfOneWaySites(t *testing.T) {
	s := sim.DefaultScenario()
	s.Network.Latency = sim.LatencySpec{Model: sim.LatencyMatrix, File: writeFile(t, "from,a,b\na,,10\nc,50,20\n")}
	if got := strings.Join(s.Warnings(), "\n"); !strings.Contains(got, `only a row or only a column, such as ["b" "c"]`) {
		t.Errorf("got the warnings %q", got)
	}
}

func TestHugeFilesAreRefused(t *testing.T) {
	name := writeFile(t, "")
	if err := os.Truncate(name, 128<<20+1); err != nil {
		t.Fatal(err)
	}
	_, matrix := sim.ReadMatrix(name)
	_, trace := sim.ReadTrace(name)
	_, scenario := sim.ReadScenario(name)
	for _, err := range []error{matrix, trace, scenario} {
		if err == nil || !strings.Contains(err.Error(), "larger than the limit") {
			t.Errorf("got %v, want a refusal that names the limit", err)
		}
	}
}
