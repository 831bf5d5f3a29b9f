package shell

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/testutil/testtier"
)

var awkward = []string{
	"", "a b", "$(echo x)", "`echo x`", "'; echo x; '", "\u2019; echo x; \u2018", "\u201d; echo x; \u201c", `\`, `"`, "!!", "a=b", "#", "[::1]:7400",
	`C:\My Data\`, `C:\data`, "a,b", "@a", "-a.b", "--data=a.b:1", "%PATH%", "$HOME", "O'Neil", "a & b", "0x10", "1kb", "über",
}

// TestShells runs the commands in real shells. Any text must come out as one word.
func TestShells(t *testing.T) {
	for program, s := range map[string]Shell{"sh": POSIX, "pwsh": PowerShell} {
		t.Run(program, func(t *testing.T) {
			if s == PowerShell { // it takes a second to start
				testtier.FullOnly(t)
			}
			if _, err := exec.LookPath(program); err != nil {
				t.Skip(err)
			}
			dir := filepath.Join(t.TempDir(), "it's [a] $dir")
			if err := os.Mkdir(dir, 0o700); err != nil {
				t.Fatal(err)
			}
			words := awkward
			if s == POSIX { // PowerShell expands these only on Unix
				words = append([]string{"*", "~"}, words...)
			}
			joined := strings.Join(words, "|") + "|"
			for command, want := range map[string]string{
				s.Start(dir, nil, append([]string{"printf", "%s|"}, words...)):    joined,
				s.ForEach("printf '%s|'", words):                                  joined,
				s.Start(dir, []string{"V=" + joined}, []string{"printenv", "V"}):  joined + "\n",
				s.Start(dir, nil, []string{"sh", "-c", `basename "$(pwd)"`}):      filepath.Base(dir) + "\n",
				s.Start(filepath.Join(dir, "gone"), nil, []string{"printf", "x"}): "",
			} {
				if got, err := exec.Command(program, "-c", command).Output(); string(got) != want {
					t.Errorf("%s\ngot  %q and %v\nwant %q", command, got, err, want)
				}
			}
		})
	}
}

// Ordinary words must work in cmd too, which knows only double quotes.
func TestQuoteForWindows(t *testing.T) {
	for text, want := range map[string]string{
		`C:\data\records`: `C:\data\records`,
		"10.0.0.1:7400":   "10.0.0.1:7400",
		`C:\Ann O'Neil`:   `"C:\Ann O'Neil"`,
		"a:1,b:2":         `"a:1,b:2"`,
		"-a.b":            `"-a.b"`,
		`C:\My Data\`:     `'C:\My Data\'`,
		"$a's \u2019":     "'$a''s \u2019\u2019'",
		"":                "''",
	} {
		if got := PowerShell.Quote(text); got != want {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}
