package readme

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestCelerySettingsAgree checks that docs/replace-redis.md, which must work without other pages, has the Celery
// settings that scripts/applications.sh tests.
func TestCelerySettingsAgree(t *testing.T) {
	settings := regexp.MustCompile("(?s)```python\n(.*?)```").FindStringSubmatch(readText(t, filepath.Join(root, "docs", "client-settings.md")))
	if settings == nil {
		t.Fatal("docs/client-settings.md has no Python block")
	}
	if !strings.Contains(readText(t, filepath.Join(root, "docs", "replace-redis.md")), settings[1]) {
		t.Errorf("docs/replace-redis.md lacks these settings of docs/client-settings.md:\n%s", settings[1])
	}
}
