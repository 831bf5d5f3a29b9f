package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/token"

	"github.com/chordkv/chord/internal/input/yamlfile"
)

// fileEntry is one setting in a configuration file and where its value stands.
type fileEntry struct {
	name         string
	values       []string
	line, column int
}

// fileProblem is something wrong in a configuration file.
type fileProblem struct {
	line, column int
	message      string
}

func problemAt(t *token.Token, format string, args ...any) fileProblem {
	return fileProblem{t.Position.Line, t.Position.Column, fmt.Sprintf(format, args...)}
}

// fileErrors formats the problems of a file as compilers do, with excerpts of the text.
func fileErrors(path string, text []byte, problems []fileProblem) (errs []error) {
	lines := strings.Split(string(text), "\n")
	for _, p := range problems {
		if p.line <= len(lines) && strings.Contains(lines[p.line-1], "\u00a0") {
			p.message += "; this line contains a no-break space (U+00A0), which YAML does not treat as a space"
		}
		errs = append(errs, &yamlfile.Error{File: path, Text: text, Problems: []yamlfile.Problem{{Message: p.message, Line: p.line, Column: p.column}}})
	}
	return errs
}

// parseFile reads a YAML mapping of setting names to scalars or lists of scalars. It returns what it understood and all
// that is wrong: syntax, unknown keys, anything nested.
func parseFile(text []byte, known []string) (entries []fileEntry, problems []fileProblem) {
	file, wrong := yamlfile.Parse(text)
	if wrong != nil {
		return nil, []fileProblem{{wrong.Line, wrong.Column, wrong.Message}}
	}
	var bodies []ast.Node
	for _, doc := range file.Docs {
		if doc.Body != nil && doc.Body.Type() != ast.CommentType && doc.Body.Type() != ast.NullType {
			bodies = append(bodies, doc.Body)
		}
	}
	if len(bodies) == 0 {
		return nil, nil // an empty file sets nothing
	}
	if len(bodies) > 1 {
		return nil, []fileProblem{problemAt(bodies[1].GetToken(), "the file contains more than one YAML document")}
	}
	mapping, ok := bodies[0].(ast.MapNode)
	if !ok {
		return nil, []fileProblem{problemAt(bodies[0].GetToken(), `the file must have one setting per line, such as "replicas: 3"`)}
	}
	names := map[string]bool{}
	for _, n := range known {
		names[n] = true
	}
	for it := mapping.MapRange(); it.Next(); {
		key := it.Key().GetToken()
		if !names[key.Value] {
			problems = append(problems, problemAt(key, "unknown key %q%s", key.Value, didYouMean(key.Value, known)))
			continue
		}
		values, err := scalars(it.Value())
		if err != nil {
			problems = append(problems, problemAt(key, "%s: %v", key.Value, err))
			continue
		}
		at := it.Value().GetToken().Position
		entries = append(entries, fileEntry{name: key.Value, values: values, line: at.Line, column: at.Column})
	}
	return entries, problems
}

// scalars returns the texts of a scalar or of a list of scalars.
func scalars(n ast.Node) ([]string, error) {
	if list, ok := n.(*ast.SequenceNode); ok {
		values := []string{} // none is a value too: an empty list
		for _, item := range list.Values {
			v, err := scalar(item)
			if err != nil {
				return nil, err
			}
			values = append(values, v)
		}
		return values, nil
	}
	v, err := scalar(n)
	return []string{v}, err
}

func scalar(n ast.Node) (string, error) {
	switch n := n.(type) {
	case *ast.StringNode:
		return n.Value, nil
	case *ast.LiteralNode:
		return n.Value.Value, nil
	case *ast.IntegerNode, *ast.FloatNode, *ast.BoolNode:
		return n.GetToken().Value, nil
	case *ast.NullNode:
		return "", errors.New("the setting has no value")
	}
	return "", fmt.Errorf("the value must be a single string, number or boolean, not a %s", n.Type().YAMLName())
}
