package rehearsal

import (
	"reflect"
	"strings"
	"testing"
)

func TestRingFilesAsPeopleWriteThem(t *testing.T) {
	const plain = `copy-rate: 20000000
forget-dead: 24h
servers:
  - {addr: a, zone: "1", reads: 12000, sent-bytes: 2500000, grace: 20s}
  - {addr: b, zone: "1", down: true}
data:
  - {through: "0000000000001234", records: 41000000, bytes: 43000000000}
`
	want, err := ParseRing([]byte(plain))
	if err != nil {
		t.Fatal(err)
	}
	for _, changes := range [][]string{
		{"43000000000", "43GB"},
		{"43000000000", "43,000,000,000"},
		{"43000000000", "4.3e10"},
		{"20000000", "20MB"},
		{"20000000", "20 MB/s"},
		{"20000000", "20,000,000"},
		{"41000000", "41,000,000"},
		{"41000000", "41M"},
		{"41000000, ", "41,000,000,"},
		{"12000", "12,000"},
		{"12000", "12k"},
		{"2500000", "2.5MB"},
		{"true", "yes"},
		{"24h", "1d"},
		{`"`, ""},
		{"data:", "assumed:\ndata:"},
		{`a, zone: "1"`, `a, zone: &z "1"`, `b, zone: "1"`, "b, zone: *z"},
		{"{addr: a,", "{<<: &common {zone: '1', addr: c}, addr: a,", `b, zone: "1"`, "b, <<: *common"},
	} {
		got, err := ParseRing([]byte(strings.NewReplacer(changes...).Replace(plain)))
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q: got %+v, %v", changes, got, err)
		}
	}
	for _, c := range []struct{ old, new, want string }{
		{"41000000", "41.5", `ring.yaml:7:44: data[0].records: the value must be a whole number, but is "41.5"`},
		{"copy-rate", "```yaml\ncopy-rate", "Markdown code fence"},
		{"41000000", "41.000", "must be a whole number"},
		{"43000000000", "1,500GB", "a comma ends the value"},
		{"data:", "growth:\ndata:", "ring.yaml:6:1: growth: the field has no value"},
		{"data:", "growth: 1,500\ndata:", "must be a number"},
		{"dead: ", "dead:\u00a0", "no-break space"},
		{"down: ", "down:\u00a0", "no-break space"},
		{"addr: b", "addr: '${HOST}'", "placeholder"},
		{"addr: b", "addr: *b", "no earlier value has the anchor &b"},
		{"addr: b", "addr: b, vnodes: 5000", "ring.yaml:5:23: servers[1]: vnodes must be"},
	} {
		if _, err := ParseRing([]byte(strings.Replace(plain, c.old, c.new, 1))); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q: got %v, want an error with %q", c.new, err, c.want)
		}
	}
}
