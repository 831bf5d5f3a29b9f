package format

import (
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
)

func TestStreamAsJSON(t *testing.T) {
	const whole = `{"entries":[{"id":"5-1","fields":["NAME","","NAME","NAME"]}],"last_id":"7-0","max_deleted_id":"6-0","entries_added":3,` +
		`"groups":[{"name":"NAME","last_delivered_id":"6-0","entries_read":null,"consumers":[{"name":"NAME","seen_time":9}],` +
		`"pending":[{"id":"6-0","consumer":"NAME","delivery_time":8,"delivery_count":2}]}]}`
	binary := strings.ReplaceAll(whole, "NAME", "/w==")
	for _, test := range []struct{ in, want string }{
		{whole, whole},
		{binary, binary},
		{`{}`, `{"entries":[],"last_id":"0-0","max_deleted_id":"0-0","entries_added":0,"groups":[]}`},
		{`{"entries":[{"id":"4","fields":["a","b"]}]}`, `"last_id":"4-0","max_deleted_id":"0-0","entries_added":1`},
		{`{"entries":[{"id":"4","fields":["a"]}]}`, "a value for each"},
		{`{"entries":[{"id":"x"}]}`, "not a valid stream ID"},
		{`{"entrys":[]}`, "invalid stream"},
		{`{"groups":[{}]}`, "the name of a group is missing"},
		{strings.Replace(whole, "7-0", "5-0", 1), "is less than"},
		{strings.Replace(whole, `"consumer":"NAME"`, `"consumer":"other"`, 1), "unknown consumer"},
	} {
		text := jsonText
		if test.in == binary {
			text = jsonBase64
		}
		value, err := parseCollection(node.Stream, []byte(test.in), 1<<20, text)
		got, encoded := CollectionJSON(node.Stream, value, ",")
		if err != nil {
			got = []byte(err.Error())
		}
		if !strings.Contains(string(got), test.want) || encoded != (test.in == binary) {
			t.Errorf("%s: got %s, want %s", test.in, got, test.want)
		}
	}
}

// A bulk import can be finished only if the same input and Options.Now yield the same values.
func TestStreamCommandsUseTheGivenTime(t *testing.T) {
	const commands = "XADD s * f v\nXGROUP CREATE s g 0\nXGROUP CREATECONSUMER s g c\nXCLAIM s g c 0 5000-0 FORCE\n"
	r, err := Open(strings.NewReader(commands), Redis, Options{MaxPairBytes: 1 << 20, Now: time.UnixMilli(5000)})
	if err != nil {
		t.Fatal(err)
	}
	var got []byte
	if err := r.Each(func(e Entry) error { got, _ = CollectionJSON(e.Form, e.Value, ","); return e.Err }); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{`"id":"5000-0"`, `"seen_time":5000`, `"delivery_time":5000`} {
		if !strings.Contains(string(got), want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
