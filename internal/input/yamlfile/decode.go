package yamlfile

import (
	"bytes"
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/token"

	"github.com/chordkv/chord/internal/input/typed"
)

// Format describes one kind of file.
type Format struct {
	Empty      string                  // the message for a file without fields
	Unlisted   []string                // names of fields that are accepted, but that errors do not suggest
	Prose      []string                // names of fields whose text may look like a placeholder
	Words      map[string]float64      // words that stand for numbers, in the form "field: word"
	Examples   map[reflect.Type]string // a field of a struct, for errors; defaults to the first field
	EmptyLists bool                    // a list may be left without a value
}

// Result describes a decoded file.
type Result struct {
	Problems  []Problem
	positions map[string]*token.Token // of every field that the file sets, by path
}

// Has reports whether the file sets a field.
func (r *Result) Has(path string) bool { return r.positions[path] != nil }

// Locate returns the line and column of a field, or else of the nearest enclosing field that the file sets.
func (r *Result) Locate(path string) (line, column int) {
	for path != "" && r.positions[path] == nil {
		path = parent(path)
	}
	return positionOf(r.positions[path])
}

func positionOf(t *token.Token) (line, column int) {
	if t == nil || t.Position == nil {
		return 1, 1
	}
	return t.Position.Line, t.Position.Column
}

type decoder struct {
	Format
	Result
	anchors map[string]ast.Node
	alias   *token.Token // the outermost alias that is being decoded
	aliased int          // values and problems within aliases so far
}

// overdrawn counts a value or problem, and reports whether aliases have produced too many. Each level of aliases can
// double their number.
func (d *decoder) overdrawn() bool {
	if d.alias == nil {
		return false
	}
	if d.aliased++; d.aliased == maxAliased+1 {
		d.Problems = []Problem{*problemAt(d.alias, "the aliases expand beyond the limit of %d values", maxAliased)}
	}
	return d.aliased > maxAliased
}

func (d *decoder) problem(path string, at *token.Token, format string, args ...any) {
	if d.overdrawn() {
		return
	}
	line, column := positionOf(at)
	d.Problems = append(d.Problems, Problem{path, fmt.Sprintf(format, args...), line, column})
}

// Decode fills the struct that v points to. Fields that the text omits keep their values. Decoding continues after a
// problem, so that the result lists all of them.
func (f Format) Decode(text []byte, v any) *Result {
	d := &decoder{Format: f, Result: Result{positions: map[string]*token.Token{}}, anchors: map[string]ast.Node{}}
	if body := d.parse(text); body != nil {
		d.decode(body, reflect.ValueOf(v).Elem(), "", "")
	}
	return &d.Result
}

// parse returns the only document of a file, or nil after it has reported a problem.
func (d *decoder) parse(text []byte) ast.Node {
	text = bytes.TrimPrefix(text, []byte("\uFEFF")) // the parser would take a byte-order mark for a part of the first name
	if bytes.HasPrefix(text, []byte("```")) {
		d.problem("", nil, "the file begins with a Markdown code fence; remove the lines with ```")
		return nil
	}
	file, wrong := Parse(text)
	if wrong != nil {
		lines := strings.SplitN(string(text), "\n", wrong.Line+1)
		wrong.Message = explainSyntax(wrong.Message, lines[min(wrong.Line, len(lines))-1])
		d.Problems = append(d.Problems, *wrong)
		return nil
	}
	var bodies []ast.Node
	for _, doc := range file.Docs {
		if doc.Body != nil && doc.Body.Type() != ast.CommentType && doc.Body.Type() != ast.NullType {
			bodies = append(bodies, doc.Body)
		}
	}
	switch len(bodies) {
	case 0:
		d.Problems = append(d.Problems, Problem{Message: d.Empty})
	case 1:
		return bodies[0]
	default:
		d.problem("", bodies[1].GetToken(), "the file contains more than one YAML document")
	}
	return nil
}

// explainSyntax improves a message if the offending text contains white space that YAML does not accept, because the
// user cannot see that in an editor.
func explainSyntax(message, line string) string {
	switch {
	case strings.HasPrefix(strings.TrimLeft(line, " "), "\t"):
		return "the line is indented with a tab, which YAML does not allow: use spaces"
	case strings.ContainsRune(line, '\u00a0'):
		return message + "; the line contains a no-break space, perhaps pasted from a web page: replace it with a plain space"
	}
	return message
}

// decode fills v, which is the field with the given path and name, or an element of it.
func (d *decoder) decode(n ast.Node, v reflect.Value, path, name string) {
	if d.overdrawn() {
		return
	}
	switch n := n.(type) {
	case *ast.AnchorNode:
		d.decode(n.Value, v, path, name)
		d.anchors[n.Name.GetToken().Value] = n.Value
		return
	case *ast.AliasNode:
		d.decodeAlias(n, v, path, name)
		return
	case *ast.TagNode: // the field determines the type
		d.decode(n.Value, v, path, name)
		return
	}
	if path != "" {
		d.positions[path] = n.GetToken()
	}
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		d.decode(n, v.Elem(), path, name)
	case reflect.Struct:
		d.decodeStruct(n, v, path)
	case reflect.Slice:
		list, ok := n.(*ast.SequenceNode)
		if !ok {
			d.problem(path, n.GetToken(), "the value must be a list")
			return
		}
		v.Set(reflect.MakeSlice(v.Type(), len(list.Values), len(list.Values)))
		for i, item := range list.Values {
			d.decode(item, v.Index(i), fmt.Sprintf("%s[%d]", path, i), name)
		}
	default:
		d.decodeScalar(n, v, path, name)
	}
}

// decodeAlias decodes the value of an earlier anchor. The anchor is hidden meanwhile, so that it cannot contain itself.
func (d *decoder) decodeAlias(n *ast.AliasNode, v reflect.Value, path, name string) {
	anchor := n.Value.GetToken().Value
	value := d.anchors[anchor]
	if value == nil {
		d.problem(path, n.GetToken(), "no earlier value has the anchor &%s", anchor)
		return
	}
	outer := d.alias
	d.alias = cmp.Or(outer, n.GetToken())
	delete(d.anchors, anchor)
	d.decode(value, v, path, name)
	d.alias, d.anchors[anchor] = outer, value
}

func (d *decoder) decodeScalar(n ast.Node, v reflect.Value, path, name string) {
	text, ok := scalarText(n)
	if !ok {
		d.problem(path, n.GetToken(), "the value must be %s", wanted(v.Type(), name))
	} else if number, ok := d.Words[name+": "+text]; ok {
		v.SetFloat(number)
	} else if err := typed.Given(text); err != nil && text != "" && !slices.Contains(d.Prose, name) {
		d.problem(path, n.GetToken(), "%q: %v", text, err)
	} else if err := SetScalar(v, text, name); err != nil {
		d.problem(path, n.GetToken(), "%s", explainSyntax(err.Error(), text))
	}
}

func (d *decoder) decodeStruct(n ast.Node, v reflect.Value, path string) {
	mapping, ok := n.(ast.MapNode)
	if !ok {
		example := cmp.Or(d.Examples[v.Type()], FieldNames(v.Type())[0]+": ...")
		d.problem(path, n.GetToken(), "%s", explainSyntax("the value must be a set of fields, such as "+example, n.GetToken().Value))
		return
	}
	for it := mapping.MapRange(); it.Next(); { // first, because the other fields override merged ones
		if it.Key().IsMergeKey() {
			d.merge(it.Value(), v, path)
		}
	}
	names := FieldNames(v.Type())
	for it := mapping.MapRange(); it.Next(); {
		key := it.Key().GetToken()
		switch i := slices.Index(names, key.Value); {
		case it.Key().IsMergeKey():
		case i < 0:
			d.problem(path, key, "%s", d.unknownField(key.Value, names))
		case it.Value().Type() != ast.NullType:
			d.decode(it.Value(), v.Field(i), Join(path, key.Value), key.Value)
		case !d.EmptyLists || v.Field(i).Kind() != reflect.Slice:
			d.problem(Join(path, key.Value), key, "the field has no value")
		}
	}
}

// merge decodes the value of a "<<" key into a struct. In a list, earlier entries override later ones.
func (d *decoder) merge(n ast.Node, v reflect.Value, path string) {
	sources := []ast.Node{n}
	if list, ok := n.(*ast.SequenceNode); ok {
		sources = list.Values
	}
	for _, source := range slices.Backward(sources) {
		d.decode(source, v, path, "")
	}
}

func (d *decoder) unknownField(name string, names []string) string {
	if name != "" && name[0] >= '0' && name[0] <= '9' {
		return fmt.Sprintf("unknown field %q; between braces, a comma ends the value, so write the number without commas", name)
	}
	listed := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(d.Unlisted, name) })
	return explainSyntax(fmt.Sprintf("unknown field %q; the valid fields are: %s", name, strings.Join(listed, ", ")), name)
}
