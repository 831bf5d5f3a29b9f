package resp

import (
	"slices"
	"strings"

	"github.com/chordkv/chord/internal/redis"
)

// argument describes an argument, or a group of them, for COMMAND DOCS. redis-cli shows it as a hint while the user
// types.
type argument struct {
	name, kind, token  string
	optional, multiple bool
	of                 []argument // of a block, or of those of which one is to be chosen
}

// syntaxReader parses the Syntax of a command.
type syntaxReader struct{ words []string }

// argumentsOf reads the syntax of a command.
func argumentsOf(syntax string) []argument {
	r := syntaxReader{strings.Fields(strings.NewReplacer("[", " [ ", "]", " ] ").Replace(syntax))}
	return r.choice()
}

// choice reads up to the end of the brackets: arguments in a row, or several rows with | between.
func (r *syntaxReader) choice() []argument {
	rows := [][]argument{r.row()}
	for len(r.words) > 0 && r.words[0] == "|" {
		r.words = r.words[1:]
		rows = append(rows, r.row())
	}
	if len(rows) == 1 {
		return rows[0]
	}
	one := argument{kind: "oneof"}
	for _, row := range rows {
		one.of = append(one.of, block(row))
	}
	one.name = one.of[0].name
	return []argument{one}
}

// block combines a sequence of arguments into one.
func block(row []argument) argument {
	if len(row) == 1 {
		return row[0]
	}
	return argument{name: row[0].name, kind: "block", of: row}
}

func (r *syntaxReader) row() (row []argument) {
	for len(r.words) > 0 && r.words[0] != "]" && r.words[0] != "|" {
		word := r.words[0]
		r.words = r.words[1:]
		switch {
		case word == "[":
			inner := block(r.choice())
			r.words = r.words[1:] // the bracket
			if last := len(row) - 1; inner.multiple && last >= 0 && row[last].name == inner.name && inner.kind != "block" {
				row[last].multiple = true // key [key ...]
			} else if first := len(row) - len(inner.of); inner.multiple && inner.of != nil && first >= 0 && slices.EqualFunc(row[first:], inner.of, sameName) {
				inner.optional = false // key value [key value ...]
				row = append(row[:first], inner)
			} else {
				inner.optional = true
				row = append(row, inner)
			}
		case word == "...":
			all := block(row)
			all.multiple = true
			row = []argument{all}
		case word != strings.ToUpper(word):
			row = append(row, argument{name: word, kind: kindOf(word)})
		case len(r.words) > 0 && r.words[0] != strings.ToUpper(r.words[0]):
			row = append(row, argument{name: r.words[0], kind: kindOf(r.words[0]), token: word})
			r.words = r.words[1:]
		default:
			row = append(row, argument{name: strings.ToLower(word), kind: "pure-token", token: word})
		}
	}
	return row
}

func sameName(a, b argument) bool { return a.name == b.name }

// kindOf derives the type of an argument from its name.
func kindOf(name string) string {
	switch name {
	case "key", "pattern":
		return name
	case "count", "cursor", "db", "decrement", "increment", "index", "milliseconds", "numkeys", "numreplicas", "offset", "seconds", "slot", "timeout":
		return "integer"
	}
	return "string"
}

// writeArguments writes arguments in the format of COMMAND DOCS.
func writeArguments(w *redis.Reply, list []argument) {
	w.Array(len(list))
	for _, a := range list {
		facts := [][2]string{{"name", a.name}, {"type", a.kind}}
		if a.token != "" {
			facts = append(facts, [2]string{"token", a.token})
		}
		var flags []string
		if a.optional {
			flags = append(flags, "optional")
		}
		if a.multiple {
			flags = append(flags, "multiple")
		}
		pairs := len(facts) + min(len(flags), 1) + min(len(a.of), 1)
		w.Map(pairs)
		for _, f := range facts {
			w.Text(f[0])
			w.Text(f[1])
		}
		if len(flags) > 0 {
			w.Text("flags")
			writeNames(w, flags)
		}
		if len(a.of) > 0 {
			w.Text("arguments")
			writeArguments(w, a.of)
		}
	}
}
