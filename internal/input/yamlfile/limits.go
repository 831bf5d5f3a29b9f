package yamlfile

import (
	"errors"
	"fmt"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/lexer"
	"github.com/goccy/go-yaml/parser"
	"github.com/goccy/go-yaml/token"
)

// MaxBytes is the size of the largest file that Parse accepts.
const MaxBytes = 4 << 20

// The parser stores the whole path of every value, copies a mapping once per field, and recurses at each tag. Without
// these limits, a small file could therefore exhaust the memory.
const (
	maxTokens  = 1_000_000
	maxDepth   = 32
	maxFields  = 1000 // in one mapping
	maxName    = 80   // bytes in the name of a field
	maxAnchors = 50_000
	maxAliased = 250_000 // values that are decoded through aliases
)

// Parse returns the syntax tree of a file, or else its first syntax error or the limit that it exceeds.
func Parse(text []byte) (*ast.File, *Problem) {
	if len(text) > MaxBytes {
		return nil, problemAt(nil, "the file is larger than the limit of %d MiB", MaxBytes>>20)
	}
	tokens := lexer.Tokenize(string(text))
	if p := checkLimits(tokens); p != nil {
		return nil, p
	}
	file, err := parser.Parse(tokens, 0)
	var at yaml.Error
	if errors.As(err, &at) && at.GetToken() != nil {
		return nil, problemAt(at.GetToken(), "%s", at.GetMessage())
	} else if err != nil {
		return nil, problemAt(nil, "%v", err)
	}
	return file, nil
}

func problemAt(at *token.Token, format string, args ...any) *Problem {
	line, column := positionOf(at)
	return &Problem{Message: fmt.Sprintf(format, args...), Line: line, Column: column}
}

func checkLimits(tokens token.Tokens) *Problem {
	open, anchors := nesting{{}}, 0
	for i, t := range tokens {
		open.follow(t)
		if t.Type == token.AnchorType || t.Type == token.TagType {
			anchors++
		}
		switch {
		case i == maxTokens:
			return problemAt(t, "the file exceeds the limit of %d names, values and separators", maxTokens)
		case len(open)-1 > maxDepth:
			return problemAt(t, "the values are nested deeper than the limit of %d levels", maxDepth)
		case open.innermost().fields > maxFields:
			return problemAt(t, "the section exceeds the limit of %d fields", maxFields)
		case t.NextType() == token.MappingValueType && len(t.Value) > maxName:
			return problemAt(t, "the field name is longer than the limit of %d bytes", maxName)
		case anchors > maxAnchors:
			return problemAt(t, "the file exceeds the limit of %d anchors and tags", maxAnchors)
		}
	}
	return nil
}

// nesting lists the lists and mappings that are open at a token. Its first element stands for the file.
type nesting []level

type level struct {
	column int // of the entries; 0 if brackets or braces enclose them
	fields int
}

func (n *nesting) innermost() *level { return &(*n)[len(*n)-1] }

func (n *nesting) follow(t *token.Token) {
	switch t.Type {
	case token.SequenceStartType, token.MappingStartType:
		*n = append(*n, level{})
	case token.SequenceEndType, token.MappingEndType:
		n.unindent(0)
		*n = (*n)[:max(1, len(*n)-1)]
	case token.CollectEntryType:
		n.unindent(0)
	case token.SequenceEntryType, token.MappingKeyType:
		n.indent(t)
	case token.MappingValueType:
		if name := t.Prev; name != nil && name.PreviousType() != token.MappingStartType && name.PreviousType() != token.CollectEntryType {
			n.indent(name)
		}
		n.innermost().fields++
	}
}

// indent makes the level of an entry the innermost one.
func (n *nesting) indent(entry *token.Token) {
	_, column := positionOf(entry)
	n.unindent(column)
	if n.innermost().column < column {
		*n = append(*n, level{column: column})
	}
}

// unindent closes the levels to the right of a column.
func (n *nesting) unindent(column int) {
	for n.innermost().column > max(0, column) {
		*n = (*n)[:len(*n)-1]
	}
}
