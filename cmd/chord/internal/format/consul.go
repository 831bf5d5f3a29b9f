package format

import (
	"bufio"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// consulPair is an element of what "consul kv export" prints, or Consul's HTTP API answers to ?recurse.
type consulPair struct {
	Key   jsontext.Value `json:"key"`
	Value jsontext.Value `json:"value"`
	Flags jsontext.Value `json:"flags"`

	APIKey      jsontext.Value `json:"Key"`
	APIValue    jsontext.Value `json:"Value"` // null if it is empty
	APIFlags    jsontext.Value `json:"Flags"`
	CreateIndex jsontext.Value `json:"CreateIndex"`
	ModifyIndex jsontext.Value `json:"ModifyIndex"`
	LockIndex   jsontext.Value `json:"LockIndex"`

	Others map[string]jsontext.Value `json:",embed"`
}

// isConsul recognizes the pairs in an array, or one a line. A ring has flags, too, but puts them behind the value, and
// only where there are some.
func isConsul(head []byte) bool {
	names, _, _ := jsonNames(head)
	flags := slices.Index(names, "flags")
	if slices.Contains(names, "Flags") || flags > 0 && flags < slices.Index(names, "value") {
		return true
	}
	none, encoded := false, true
	for _, pair := range jsonObjects(head) { // the members may have been sorted
		_, err := jsonBase64("value", pair["value"])
		if pair["flags"] == nil {
			return false
		}
		none = none || strings.Trim(string(pair["flags"]), `".0`) == ""
		encoded = encoded && err == nil
	}
	return flags >= 0 && (none || encoded)
}

func readConsul(in *bufio.Reader, o readOptions, emit func(Entry) error) error {
	return newJSONStream(in, o).eachObject(parseConsul, emit)
}

func parseConsul(v jsontext.Value) (e Entry) {
	if v.Kind() != '{' {
		e.Err = errors.New(`the input is not the output of "consul kv export"`)
		return e
	}
	var p consulPair
	if err := json.Unmarshal(v, &p); err != nil {
		e.Err = jsonError(err)
		return e
	}
	if p.APIKey != nil {
		p.Key, p.Value, p.Flags = p.APIKey, p.APIValue, p.APIFlags
	}
	if p.Key == nil {
		e.Err = errors.New(`missing field "key"`)
		return e
	}
	if e.Key, e.Err = jsonText("key", p.Key); e.Err != nil {
		return e
	}
	e.Value = []byte{}
	if p.Value != nil && p.Value.Kind() != 'n' {
		if e.Value, e.Err = jsonBase64("value", p.Value); e.Err != nil {
			e.Err = fmt.Errorf("%s: %w", QuoteKey(e.Key), e.Err)
			return e
		}
	}
	if p.Flags != nil && string(p.Flags) != "0" {
		e.LeftOut = append(e.LeftOut, "flags")
	}
	for _, name := range slices.Sorted(maps.Keys(p.Others)) {
		e.LeftOut = append(e.LeftOut, fmt.Sprintf("member %q", name))
	}
	return e
}
