package sim

import (
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/goccy/go-yaml"

	"github.com/chordkv/chord/internal/input/yamlfile"
)

// YAML returns the scenario as a YAML file, with the seed and all fields that differ from their defaults. It keeps
// the protocol settings that the scenario's file has stated, so that a change of the preset does not replace them.
func (s Scenario) YAML() []byte {
	base := s.implied()
	if s.followsTraces() { // a derived number stays omitted, so that it follows a change of the trace
		base.Nodes = s.defaultNodes
	}
	items := s.encodeStruct("", reflect.ValueOf(s), reflect.ValueOf(base))
	if s.Seed == DefaultScenario().Seed {
		items = append(items, yaml.MapItem{Key: "seed", Value: s.Seed})
	}
	text, err := yaml.MarshalWithOptions(items, yaml.IndentSequence(true))
	if err != nil {
		panic("sim: cannot encode the scenario as YAML: " + err.Error())
	}
	return text
}

// encodeStruct returns the fields of v that differ from those of base or were stated, in order.
func (s *Scenario) encodeStruct(path string, v, base reflect.Value) yaml.MapSlice {
	var items yaml.MapSlice
	for i, name := range yamlfile.FieldNames(v.Type()) {
		field := yamlfile.Join(path, name)
		stated := slices.ContainsFunc(s.stated, func(p string) bool { return p == field || strings.HasPrefix(p, field+".") })
		if !stated && reflect.DeepEqual(v.Field(i).Interface(), base.Field(i).Interface()) {
			continue
		}
		items = append(items, yaml.MapItem{Key: name, Value: s.encodeValue(field, v.Field(i), base.Field(i))})
	}
	return items
}

func (s *Scenario) encodeValue(path string, v, base reflect.Value) any {
	switch {
	case v.Type() == reflect.TypeFor[time.Duration]():
		return time.Duration(v.Int()).String()
	case v.Kind() == reflect.Struct:
		return s.encodeStruct(path, v, base)
	case v.Kind() == reflect.Float64 && v.Float() == AbsentSteady:
		return "steady"
	case v.Kind() == reflect.Float64:
		return number(strconv.FormatFloat(v.Float(), 'g', -1, 64))
	case v.Kind() == reflect.Slice:
		list := make([]any, v.Len())
		for i := range list {
			list[i] = s.encodeValue(path, v.Index(i), reflect.Zero(v.Type().Elem()))
		}
		return list
	}
	return v.Interface()
}

// number is a number in the text that stands for it exactly.
type number string

// MarshalYAML writes the digits without quotes.
func (n number) MarshalYAML() ([]byte, error) { return []byte(n), nil }
