package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
)

// recipePage is the source of Celery's files, so that the trials measure what users paste.
const recipePage = "docs/replace-redis.md"

// writeRecipe writes Celery's files into a directory. Like copySettings, it puts the primary first.
func (t *trial) writeRecipe(dir string, primary int) error {
	page, err := os.ReadFile(filepath.Join(t.root, recipePage))
	if err != nil {
		return err
	}
	connection := "Sentinel"
	if t.system.proxied {
		connection = "HAProxy"
	}
	files := map[string]string{}
	for name, heading := range map[string]string{"celeryconfig.py": connection, "tasks.py": "Run a worker"} {
		hereDocument := regexp.MustCompile(`(?ms)^#+ [0-9. ]*` + heading + `$.*?^cat >` + regexp.QuoteMeta(name) + ` <<'END'\n(.*?)^END$`)
		match := hereDocument.FindSubmatch(page)
		if match == nil {
			return fmt.Errorf("%s does not create %s after the heading %q", recipePage, name, heading)
		}
		files[name] = primaryFirst(string(match[1]), primary)
	}
	return writeFiles(dir, files)
}
