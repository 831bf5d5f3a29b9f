package readme

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// history matches a commit hash, a data format's number, or words for an older build. Sample output contains IDs that
// look like hashes, so a hash counts only after a word or flag that introduces a commit.
var history = regexp.MustCompile("(?i)" + strings.Join([]string{
	"(\\bcommits?|\\bbuilds?|--against|--build)\\s+`?[0-9a-f]{7,40}\\b",
	`\bformats?\s+\d`,
	`\b(old|older|earlier|previous|former)\s+(builds?|releases?)\b`,
	`\b(of|runs?|with)\s+an\s+(old|older|earlier)\s+version\b`,
	`\bversions?\s+of\s+Chord\b`,
	`\btoo\s+old\s+to\b`,
	`\bnot\s+(yet\s+)?(been\s+)?upgraded\b`,
}, "|"))

// TestOnlyUpgradingHasHistory checks that the pages describe today's Chord. Whatever concerns older builds belongs in
// docs/upgrading.md, where it can be deleted when support for those builds ends.
func TestOnlyUpgradingHasHistory(t *testing.T) {
	upgrading := filepath.Join(root, "docs", "upgrading.md")
	for _, file := range documents(t) {
		if file == upgrading {
			continue
		}
		for _, words := range history.FindAllString(readText(t, file), -1) {
			t.Errorf("%s says %q; only docs/upgrading.md may mention older builds", file, words)
		}
	}
}

func TestHistoryPattern(t *testing.T) {
	for text, want := range map[string]bool{
		"up to commit\n`a0ab3395`":                     true,
		"scripts/bench.sh --against a0ab3395":          true,
		"a ring with data format 4":                    true,
		"Old builds cannot read streams":               true,
		"null for a server of an older version":        true,
		"a server that has not been upgraded":          true,
		"the owner 28e0cada":                           false,
		"the log does not contain the old version":     false,
		"[Upgrading](upgrading.md#from-data-format-4)": false,
	} {
		if got := history.MatchString(text); got != want {
			t.Errorf("%q: matched %v, want %v", text, got, want)
		}
	}
}
