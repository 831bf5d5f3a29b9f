package readme

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var codeBlock = regexp.MustCompile("(?ms)^```\\w*\n(.*?)^```$")

// TestClientSettingsAreTested checks that docs/applications.md shows exactly the settings with which
// "scripts/applications.sh --failover" runs the applications. That script reads Celery's files from
// docs/replace-redis.md.
func TestClientSettingsAreTested(t *testing.T) {
	driver := func(name string) string { return readText(t, filepath.Join(root, "scripts", "applications", name)) }
	tested := []string{ // in the order of the page
		driver("sentinel/connection.js"),
		driver("sentinel/initializer.rb"),
		regexp.MustCompile(`(?ms)^func newClient\(.*?^}\n`).FindString(driver("goredis.go")),
	}
	page := readText(t, filepath.Join(root, "docs", "applications.md"))
	flags := regexp.MustCompile(`\$\{FAILOVER:\+(.*)\}`).FindStringSubmatch(driver("programs.sh"))
	if flags == nil || !strings.Contains(page, " worker "+flags[1]+"\n") {
		t.Fatalf("the page does not show the flags of Celery's worker in programs.sh: %q", flags)
	}
	if !strings.Contains(readText(t, filepath.Join(root, "docs", "replace-redis.md")), " worker -c 2 "+flags[1]+" >") {
		t.Errorf("docs/replace-redis.md does not start Celery's worker with %s", flags[1])
	}
	blocks := codeBlock.FindAllStringSubmatch(page, -1)
	if len(blocks) != len(tested) {
		t.Fatalf("the page has %d code blocks, want %d", len(blocks), len(tested))
	}
	for i, m := range blocks {
		if m[1] != tested[i] {
			t.Errorf("the page shows these settings:\n%s\nbut the script uses:\n%s", m[1], tested[i])
		}
	}
}
