package sim_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/sim"
)

func TestTraceFormat(t *testing.T) {
	trace, err := sim.ReadTrace(writeFile(t, "time,node,event\n\n# who\n1.5, 3, crash\n1m30s,alice,join\n90,bob,join\r\n2m,alice,leave"))
	if err != nil {
		t.Fatal(err)
	}
	want := []sim.TraceEvent{
		{At: 1500 * time.Millisecond, Node: "3", Kind: "crash", Line: 4},
		{At: 90 * time.Second, Node: "alice", Kind: "join", Line: 5},
		{At: 90 * time.Second, Node: "bob", Kind: "join", Line: 6},
		{At: 2 * time.Minute, Node: "alice", Kind: "leave", Line: 7},
	}
	if !slices.Equal(trace.Events, want) {
		t.Errorf("got %+v, want %+v", trace.Events, want)
	}
}

// TestTraceForms: what spreadsheets make of a trace means the same.
func TestTraceForms(t *testing.T) {
	for name, text := range map[string]string{
		"German spreadsheet": "Churn in March;;\r\n;;\r\nTime;Node;Event\r\n1,5;3;Crash\r\n90;3;Join\r\n",
		"tabs":               "time\tnode\tevent\n1.5\t3\tcrash\n1m30s\t3\tjoin\n",
		"other columns":      "event,who,time,node\ncrash,Ann,1.5,3\njoin,Bob,90,3\n",
		"pandas":             "time,node,event\n1.5,3.0,crash\n90.0,3.00,join\n",
		"quoted":             "\"time\",\"node\",\"event\"\n\"1,5\",\"3\",\"crash\"\n\"90\",\"3\",\"join\"\n",
		"UTF-16":             string([]byte{0xff, 0xfe}) + strings.Join(strings.Split("1.5,3,crash\n90,3,join\n", ""), "\x00") + "\x00",
	} {
		trace, err := sim.ReadTrace(writeFile(t, text))
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		for i, e := range trace.Events {
			want := []sim.TraceEvent{{At: 1500 * time.Millisecond, Node: "3", Kind: "crash"}, {At: 90 * time.Second, Node: "3", Kind: "join"}}[i]
			if e.Line = 0; e != want {
				t.Errorf("%s: got %+v, want %+v", name, e, want)
			}
		}
	}
}

func TestTraceErrors(t *testing.T) {
	for _, test := range []struct{ text, want string }{
		{"", " contains no events"},
		{"time,node,event\n", " contains no events"},
		{"1,2\n", ":1: the row has 2 fields, but must have 3"},
		{"soon,2,join\n", `:1: invalid time: "soon" is neither a number of seconds`},
		{"-1,2,join\n", ":1: invalid time: -1 is not between 0 and"},
		{"-1s,2,join\n", `:1: invalid time: "-1s"`},
		{"NaN,2,join\n", ":1: invalid time: NaN is not between 0 and"},
		{"1,,join\n", ":1: the row does not name a node"},
		{"1,5,3,join\n", ":1: the row has 4 fields, but must have 3"},
		{"time,node,event\n1,5,join,3\n", ":2: the row has 4 fields, but must have 3"},
		{"1.234;3;join\n", `:1: invalid time: "1.234" may have thousands separators`},
		{"1,a,join\n#DIV/0!,b,join\n3,c,join\n", `:2: invalid time: "#DIV/0!" is neither a number of seconds`},
		{"1;a;join\n#NV;b;join\n", `:2: invalid time: "#NV" is neither a number of seconds`},
		{"1,M\xfcller,join\n", ": line 1: "},
		{"1,2,joins\n", `:1: the event must be join, leave or crash, but is "joins"`},
		{"2,a,absent\n\n1,a,join\n", ":1: only the first event of node a can be absent"},
	} {
		name := writeFile(t, test.text)
		_, err := sim.ReadTrace(name)
		if err == nil || !strings.Contains(err.Error(), name+test.want) {
			t.Errorf("%q: got %v, want FILE%s", test.text, err, test.want)
		}
	}
}

func TestTraceTimesAreExact(t *testing.T) {
	trace, err := sim.ReadTrace(writeFile(t, "257.730210647,a,crash\n"))
	if err != nil || trace.Events[0].At != 257730210647 {
		t.Errorf("got %+v and %v, want 257.730210647s", trace, err)
	}
}

func TestTraceIsSortedStably(t *testing.T) {
	trace, err := sim.ReadTrace(writeFile(t, "5,b,crash\n5,b,join\n9,b,crash\n1,a,crash\n5,a,join\n"))
	if err != nil {
		t.Fatal(err)
	}
	var lines []int
	for _, e := range trace.Events {
		lines = append(lines, e.Line)
	}
	if want := []int{4, 1, 2, 5, 3}; !slices.Equal(lines, want) {
		t.Errorf("got the lines %v, want %v", lines, want)
	}
}

func TestTraceWarnsOfSimilarNames(t *testing.T) {
	for names, want := range map[[2]string]int{{"Alpha", "alpha"}: 1, {"011", "11"}: 1, {"n01", "n1"}: 1, {"101", "11"}: 0, {"10", "1"}: 0} {
		s := sim.DefaultScenario()
		s.Nodes = 1
		s.Churn = []sim.Churn{{Kind: sim.ChurnTrace, File: writeFile(t, "1,"+names[0]+",crash\n2,"+names[1]+",join\n")}}
		if got := s.Warnings(); len(got) != want {
			t.Errorf("%q: got the warnings %q, want %d", names, got, want)
		}
	}
}
