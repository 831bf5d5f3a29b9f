package yamlfile

import (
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

// How much an error shows. A generated file may have thousands of problems on one line.
const (
	MostProblems = 20
	excerptWidth = 160
	longestText  = 1600 // enough for a list of all valid fields
)

// Clip shortens a message that quotes a very long value. It keeps both ends, which say where and what the problem is.
func Clip(message string) string {
	if len(message) <= longestText {
		return message
	}
	return strings.ToValidUTF8(message[:longestText/8]+" ... "+message[len(message)-longestText/8:], "")
}

// excerpt returns the part of a line that begins at the given character.
func excerpt(line string, from int) string {
	runes := []rune(strings.TrimRight(line, "\r"))
	end := min(from+excerptWidth, len(runes))
	return string(runes[min(from, end):end])
}

// Error formats the first problems like compiler errors: file:line:column, the message, and an excerpt of the file.
func (e *Error) Error() string {
	var b strings.Builder
	lines := strings.Split(string(e.Text), "\n")
	for i, p := range e.Problems {
		if i > 0 {
			b.WriteByte('\n')
		}
		if i == MostProblems {
			fmt.Fprintf(&b, "and %d more", len(e.Problems)-i)
			break
		}
		message := p.Message
		if p.Path != "" {
			message = p.Path + ": " + message
		}
		message = Clip(message)
		if p.Line == 0 {
			if e.File != "" {
				message = e.File + ": " + message
			}
			b.WriteString(message)
			continue
		}
		fmt.Fprintf(&b, "%s:%d:%d: %s", e.File, p.Line, p.Column, message)
		from := 0
		if p.Column > excerptWidth {
			from = p.Column - excerptWidth/2
		}
		for n := max(1, p.Line-2); n <= min(p.Line, len(lines)); n++ {
			fmt.Fprintf(&b, "\n%6d | %s", n, excerpt(lines[n-1], from))
		}
		fmt.Fprintf(&b, "\n       | %s^", strings.Repeat(" ", max(0, p.Column-1-from)))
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
