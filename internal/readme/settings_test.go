package readme

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var codeBlock = regexp.MustCompile("(?ms)^```(\\w*)\n(.*?)^```$")

// TestClientSettingsAreTested checks that docs/client-settings.md shows exactly the settings with which
// "scripts/applications.sh --failover" runs the applications.
func TestClientSettingsAreTested(t *testing.T) {
	driver := func(name string) string { return readText(t, filepath.Join(root, "scripts", "applications", name)) }
	tested := map[string]string{
		"python": driver("sentinel/celeryconfig.py"),
		"js":     driver("sentinel/connection.js"),
		"ruby":   driver("sentinel/initializer.rb"),
		"go":     regexp.MustCompile(`(?ms)^func newClient\(.*?^}\n`).FindString(driver("goredis.go")),
	}
	page := readText(t, filepath.Join(root, "docs", "client-settings.md"))
	flags := regexp.MustCompile(`\$\{FAILOVER:\+(.*)\}`).FindStringSubmatch(driver("programs.sh"))
	if flags == nil || !strings.Contains(page, " worker "+flags[1]+"\n") {
		t.Errorf("the page does not show the flags of Celery's worker in programs.sh: %q", flags)
	}
	for _, m := range codeBlock.FindAllStringSubmatch(page, -1) {
		language, shown := m[1], m[2]
		if shown != tested[language] {
			t.Errorf("the page shows these %s settings:\n%s\nbut the script uses:\n%s", language, shown, tested[language])
		}
		delete(tested, language)
	}
	for language := range tested {
		t.Errorf("the page does not show the %s settings", language)
	}
}
