package shell

import (
	"fmt"
	"regexp"
	"strings"
)

// The rules are those of Microsoft's "about_Parsing" and "about_Quoting_Rules".

const setLocation = "Set-Location -LiteralPath "

var (
	// A comma would make an array, and PowerShell splits a word with a single leading dash at a dot or a colon.
	plainPowerShell = regexp.MustCompile(`^(--[a-z]|[A-Za-z0-9_./\\])[A-Za-z0-9_./\\:=+-]*$`)
	// Neither PowerShell nor cmd expands these characters in double quotes, which are the only quotes that cmd knows. A
	// program would take a final backslash for an escape.
	inert = regexp.MustCompile(`^[\pL\pN _./\\:,=+@()\[\]'-]*[\pL\pN _./:,=+@()\[\]'-]$`)
	// Typographic quotes end a string too.
	singleQuote = regexp.MustCompile(`['\x{2018}-\x{201b}]`)
)

func quotePowerShell(text string) string {
	switch {
	case plainPowerShell.MatchString(text):
		return text
	case inert.MatchString(text):
		return `"` + text + `"`
	}
	return literal(text)
}

// literal returns a PowerShell string for any text. In an expression, even a plain word needs quotes.
func literal(text string) string { return "'" + singleQuote.ReplaceAllString(text, "$0$0") + "'" }

// startPowerShell avoids the operator &&, which version 5.1 lacks.
func startPowerShell(dir string, variables, args []string) string {
	command := setLocation + literal(dir) + " -ErrorAction Stop; "
	for _, v := range variables {
		name, value, _ := strings.Cut(v, "=")
		command += "$env:" + name + " = " + literal(value) + "; "
	}
	return command + "& " + strings.Join(PowerShell.quoteAll(args), " ")
}

func forEachPowerShell(command string, values []string) string {
	literals := make([]string, len(values))
	for i, v := range values {
		literals[i] = literal(v)
	}
	return fmt.Sprintf("foreach ($p in %s) { %s $p }", strings.Join(literals, ", "), command)
}
