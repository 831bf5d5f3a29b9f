package typed_test

import (
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/input/typed"
)

func TestPath(t *testing.T) {
	for path, cause := range map[string]string{
		"~/chord": "only by a shell", "~": "only by a shell", "~chord/data": "only by a shell",
		"$HOME/chord": "only by a shell", "${DATA}": "placeholder", "file:///var/lib/chord": "a URL",
		`"/var/lib/chord"`: "quotes", "'/var/lib/chord'": "quotes", "“/var/lib/chord”": "quotes",
		"/var/lib/chord\r": "carriage return", "/var/\nlib": "control character", " /var/lib": "space", "/var/lib\u00a0": "space",
		"": "", "./~/chord": "", "notes~": "", "~notes.txt": "", "/srv/Zürich 1/it's": "", "-": "", "a$b/c": "", `C:\chord`: "",
	} {
		err := typed.Path(path)
		if cause == "" && err != nil || cause != "" && (err == nil || !strings.Contains(err.Error(), cause)) {
			t.Errorf("%q: got %v, want %q", path, err, cause)
		}
	}
}
