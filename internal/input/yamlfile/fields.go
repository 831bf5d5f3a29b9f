package yamlfile

import (
	"fmt"
	"math"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/goccy/go-yaml/ast"

	"github.com/chordkv/chord/internal/input/typed"
)

// scalarText returns the text of a plain value.
func scalarText(n ast.Node) (string, bool) {
	switch n := n.(type) {
	case *ast.StringNode:
		return n.Value, true
	case *ast.LiteralNode:
		return n.Value.Value, true
	case *ast.IntegerNode, *ast.FloatNode, *ast.BoolNode, *ast.NanNode, *ast.InfinityNode:
		return n.GetToken().Value, true
	}
	return "", false
}

var durationType = reflect.TypeFor[time.Duration]()

// bytesField matches the name of a field that is a number of bytes, or of bytes per second.
var bytesField = regexp.MustCompile(`^(memory|bandwidth|copy-rate|repair-rate|([a-z-]+-)?bytes)$`)

// SetScalar parses text into v, which is the field with the given name.
func SetScalar(v reflect.Value, text, name string) error {
	x, err := parseScalar(v, text, name)
	if err != nil {
		return fmt.Errorf("the value must be %s, but is %q", wanted(v.Type(), name), text)
	}
	v.Set(reflect.ValueOf(x).Convert(v.Type()))
	return nil
}

func parseScalar(v reflect.Value, text, name string) (any, error) {
	switch digits := strings.ReplaceAll(text, "_", ""); {
	case v.Type() == durationType:
		return typed.Duration(text)
	case v.Kind() == reflect.String:
		return text, nil
	case v.Kind() == reflect.Bool:
		return parseBool(text)
	case v.Kind() == reflect.Int, v.Kind() == reflect.Int64:
		return parseInt(digits, name)
	case v.Kind() == reflect.Uint64:
		return parseUint(digits)
	case v.Kind() == reflect.Float64:
		return parseFloat(digits, name)
	}
	panic("yamlfile: cannot parse a field of type " + v.Type().String())
}

func parseBool(text string) (bool, error) {
	switch strings.ToLower(text) {
	case "yes", "on":
		return true, nil
	case "no", "off":
		return false, nil
	}
	return strconv.ParseBool(text)
}

func parseInt(text, name string) (int64, error) {
	if x, err := strconv.ParseInt(text, 10, 64); err == nil {
		return x, nil
	}
	if bytesField.MatchString(name) {
		return typed.Size(text)
	}
	return typed.Count(text)
}

func parseUint(text string) (uint64, error) {
	if strings.Trim(text, "0123456789") == "" {
		return strconv.ParseUint(text, 10, 64) // a leading zero does not make it octal
	}
	return strconv.ParseUint(text, 0, 64)
}

func parseFloat(text, name string) (float64, error) {
	if x, err := strconv.ParseFloat(text, 64); err == nil && !math.IsNaN(x) && !math.IsInf(x, 0) {
		return x, nil
	}
	if strings.Count(text, ",") == 1 { // it may be a decimal comma
		return 0, strconv.ErrSyntax
	}
	x, err := parseInt(text, name)
	return float64(x), err
}

// wanted describes the values of a field, for errors.
func wanted(t reflect.Type, name string) string {
	switch {
	case t == durationType:
		return "a duration with a unit, such as 30s or 1h30m"
	case t.Kind() != reflect.String && bytesField.MatchString(name):
		return "a number of bytes, such as 4096, 20MB or 16GiB"
	case t.Kind() == reflect.Int, t.Kind() == reflect.Int64:
		return "a whole number"
	case t.Kind() == reflect.Uint64:
		return "a non-negative whole number"
	case t.Kind() == reflect.Float64:
		return "a number"
	case t.Kind() == reflect.Bool:
		return "true or false"
	}
	return "a word"
}

// FieldNames returns the names that the fields of a struct have in a file. Unexported fields have none, and must
// come last.
func FieldNames(t reflect.Type) []string {
	var names []string
	for f := range t.Fields() {
		if f.IsExported() {
			names = append(names, FieldName(f))
		}
	}
	return names
}

// FieldName returns a field's yaml tag, or else its Go name in lower case with hyphens.
func FieldName(f reflect.StructField) string {
	if name := f.Tag.Get("yaml"); name != "" {
		return name
	}
	var b strings.Builder
	for i, r := range f.Name {
		if unicode.IsUpper(r) && i > 0 {
			b.WriteByte('-')
		}
		b.WriteRune(unicode.ToLower(r))
	}
	return b.String()
}
