package yamlfile

import (
	"bytes"
	"fmt"
	"strings"
)

// Problem is one error in a file.
type Problem struct {
	Path    string // the field, for example churn[0].on.mean; empty for the whole file
	Message string
	Line    int // starts at 1; 0 if the problem has no position
	Column  int
}

// Error lists all the problems of a file.
type Error struct {
	File     string // may be empty if no problem has a position
	Text     []byte
	Problems []Problem
}

// Error formats each problem like a compiler error: file:line:column, the message, and an excerpt of the file.
func (e *Error) Error() string {
	var b strings.Builder
	for i, p := range e.Problems {
		if i > 0 {
			b.WriteByte('\n')
		}
		message := p.Message
		if p.Path != "" {
			message = p.Path + ": " + message
		}
		if p.Line == 0 {
			if e.File != "" {
				message = e.File + ": " + message
			}
			b.WriteString(message)
			continue
		}
		fmt.Fprintf(&b, "%s:%d:%d: %s", e.File, p.Line, p.Column, message)
		lines := bytes.Split(e.Text, []byte("\n"))
		for n := max(1, p.Line-2); n <= min(p.Line, len(lines)); n++ {
			fmt.Fprintf(&b, "\n%6d | %s", n, bytes.TrimRight(lines[n-1], "\r"))
		}
		fmt.Fprintf(&b, "\n       | %s^", strings.Repeat(" ", max(0, p.Column-1)))
	}
	return b.String()
}

// Join returns the path of a field within the value at path.
func Join(path, name string) string {
	if path == "" {
		return name
	}
	return path + "." + name
}

// parent returns the path of what contains the field.
func parent(path string) string { return path[:max(0, strings.LastIndexAny(path, ".["))] }
