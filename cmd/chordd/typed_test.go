package main

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/chordkv/chord/internal/cli"
)

// TestWhatPeopleType: settings mean what they look like, from the command line, an env file and a YAML file, or are
// refused with the cause.
func TestWhatPeopleType(t *testing.T) {
	t.Chdir(t.TempDir())
	const nfd, nfc = "Zu\u0308rich", "Z\u00fcrich"
	for _, tc := range []struct{ setting, typed, want string }{
		{"join", "10.0.0.1:7400, 10.0.0.2:7400 ", "[10.0.0.1:7400 10.0.0.2:7400]"},
		{"join", "10.0.0.1:7400 10.0.0.2:7400", "separate list items with commas"},
		{"join", "file://~/members", "is expanded only by a shell"},
		{"listen", " 127.0.0.1:7400 ", "127.0.0.1:7400"},
		{"listen", "'127.0.0.1:7400'", "surrounding quotes"},
		{"listen", "127.0.0.1:7400\r", "carriage return"},
		{"replicas", "'3'", "surrounding quotes"},
		{"vnodes", "010", "10"},
		{"zone", "'rack 1'", "surrounding quotes"},
		{"stop-timeout", "30s\r", "carriage return"},
		{"data", "~/chord", "is expanded only by a shell"},
		{"data", "'/var/lib/chord'", "surrounding quotes"},
		{"data", "/var/lib/chord\r", "carriage return"},
		{"zone", nfd, nfc},
		{"zone", nfc, nfc},
		{"zone", "rack\u200b1", "unprintable character"},
		{"zone", "Z\xfcrich", "invalid UTF-8"},
		{"zone", strings.Repeat("ü", 32), "must have at most 63 bytes, but has 64"},
	} {
		sources := map[string][]string{"flag": {"--" + tc.setting + "=" + tc.typed}, "environment": nil, "file": {"--config", "chord.yaml"}}
		if strings.HasSuffix(tc.typed, "\r") {
			delete(sources, "flag") // addresses are trimmed
			delete(sources, "file") // a line may end so
		}
		if strings.Contains(tc.typed, "\xfc") {
			delete(sources, "file") // is refused as a whole
		}
		for source, args := range sources {
			var environ []string
			switch source {
			case "environment":
				environ = []string{envVariable(tc.setting) + "=" + tc.typed}
			case "file":
				if err := os.WriteFile("chord.yaml", []byte(tc.setting+`: "`+tc.typed+`"`), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			code, stdout, stderr := runForTest(t, environ, append([]string{"config", "-o", "yaml"}, args...)...)
			if code == cli.ExitOK {
				if got := fmt.Sprint(configValues(t, environ, args...)[tc.setting]); got != tc.want {
					t.Errorf("%s %q from %s: got %v, want %s", tc.setting, tc.typed, source, got, tc.want)
				}
			} else if code != cli.ExitUsage || !strings.Contains(stderr, tc.want) {
				t.Errorf("%s %q from %s: exit %d, %s%s, want %s", tc.setting, tc.typed, source, code, stdout, stderr, tc.want)
			}
		}
	}
	if left, err := os.ReadDir("."); err != nil || len(left) > 1 {
		t.Errorf("something was made: %v, %v", left, err)
	}
}

// TestSavedByWindows: a configuration file is read in the forms that editors save it in, and errors in it have their
// line.
func TestSavedByWindows(t *testing.T) {
	t.Chdir(t.TempDir())
	utf16le := func(text string) string {
		b := []byte{0xff, 0xfe}
		for _, unit := range utf16.Encode([]rune(text)) {
			b = append(b, byte(unit), byte(unit>>8))
		}
		return string(b)
	}
	for saved, want := range map[string]string{
		utf16le("zone: Z\u00fcrich\r\nreplicas: 4\r\n"): "Z\u00fcrich 4",
		"\xef\xbb\xbfzone: Z\u00fcrich\rreplicas: 4\r":  "Z\u00fcrich 4",
		"# comment\rzone: here\rreplicas: three\r":      "chord.yaml:3:11: replicas",
		"replicas: 4\r\nzone: Z\xfcrich\r\n":            "Windows-1252",
		"zone: here\nreplicas:\u00a04\n":                "no-break space",
		utf16le("zone: here\r\nreplicas: three\r\n"):    "     2 | replicas: three\n",
	} {
		if err := os.WriteFile("chord.yaml", []byte(saved), 0o600); err != nil {
			t.Fatal(err)
		}
		if code, _, stderr := runForTest(t, nil, "config", "--config", "chord.yaml"); code != cli.ExitOK {
			if code != cli.ExitUsage || !strings.Contains(stderr, want) {
				t.Errorf("%q: exit %d, %s, want %q", saved, code, stderr, want)
			}
			continue
		}
		values := configValues(t, nil, "--config", "chord.yaml")
		if got := fmt.Sprint(values["zone"], " ", values["replicas"]); got != want {
			t.Errorf("%q: got %s, want %s", saved, got, want)
		}
	}
}
