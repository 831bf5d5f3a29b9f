package doctor

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "regenerate the alert rules and the documentation's table of findings")

const (
	docsDir = "../../../docs/"
	// findingsPage is the page that contains the table of findings.
	findingsPage = "operations.md"
)

// rulesFile returns the Prometheus rules file.
func rulesFile() string {
	var b strings.Builder
	b.WriteString("# Generated from internal/observe/doctor/rules.go by: go test ./internal/observe/doctor -rewrite\n" +
		"groups:\n  - name: chord\n    rules:\n")
	quote := func(s string) string { return "'" + strings.ReplaceAll(s, "'", "''") + "'" }
	for _, r := range append(Rules(), AlertOnlyRules()...) {
		for _, a := range r.Alerts {
			fmt.Fprintf(&b, "      - alert: %s\n        expr: %s\n", a.Name, quote(a.Expr))
			if a.For != "" {
				fmt.Fprintf(&b, "        for: %s\n", a.For)
			}
			fmt.Fprintf(&b, "        labels: {severity: %s}\n        annotations:\n          summary: %s\n          description: %s\n",
				cmp.Or(a.Severity, r.Severity), quote(a.Summary), quote(strings.ReplaceAll(r.Do, "`", "")+" See "+Docs+r.Section))
		}
	}
	return b.String()
}

// table returns the documentation's table of findings. It omits the remedies, which chord doctor and the alerts give.
func table() string {
	var b strings.Builder
	b.WriteString("| finding | severity | meaning |\n|---|---|---|\n")
	for _, r := range Rules() {
		fmt.Fprintf(&b, "| [`%s`](%s) | %s | %s |\n", r.ID, r.Section, r.Severity, r.Means)
	}
	return strings.ReplaceAll(b.String(), "("+findingsPage+"#", "(#")
}

func settingsTable() string {
	var b strings.Builder
	b.WriteString("| Flag | While the servers differ |\n|---|---|\n")
	for _, s := range SharedSettings() {
		fmt.Fprintf(&b, "| `--%s` | %s. |\n", s.Flag, strings.Replace(capital(s.Risk), "Memcached", "memcached", 1))
	}
	return b.String()
}

// The alert rules and the documentation's tables match the rules.
func TestFiles(t *testing.T) {
	for _, c := range []struct {
		path, want string
		part       *regexp.Regexp
	}{
		{"../../../deploy/prometheus/chord.rules.yaml", rulesFile(), regexp.MustCompile(`(?s)^.*$`)},
		{"../../../deploy/chart/files/chord.rules.yaml", rulesFile(), regexp.MustCompile(`(?s)^.*$`)},
		{docsDir + "configuration.md", settingsTable(), regexp.MustCompile(`(?m)^\| Flag \| While .*\n(\|.*\n)+`)},
		{docsDir + findingsPage, table(), regexp.MustCompile(`(?mi)^\| finding \|.*\n(\|.*\n)+`)},
	} {
		text, err := os.ReadFile(c.path)
		if err != nil && !*rewrite {
			t.Fatal(err)
		}
		at := c.part.FindIndex(text)
		if at == nil {
			t.Fatalf("%s lacks its generated table", c.path)
		}
		if string(text[at[0]:at[1]]) == c.want {
			continue
		}
		if !*rewrite {
			t.Errorf("%s is out of date; run: go test ./internal/observe/doctor -rewrite", c.path)
			continue
		}
		if err := os.WriteFile(c.path, []byte(string(text[:at[0]])+c.want+string(text[at[1]:])), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// Every link in a finding leads to a heading or an explicit anchor.
func TestSectionsExist(t *testing.T) {
	sections := []string{fullMemory}
	for _, r := range append(Rules(), AlertOnlyRules()...) {
		sections = append(sections, r.Section)
	}
	for _, section := range sections {
		name, anchor, _ := strings.Cut(section, "#")
		page, err := os.ReadFile(docsDir + name)
		if err != nil {
			t.Fatal(err)
		}
		heading := `^#+ ` + strings.ReplaceAll(anchor, "-", "[ ,?-]+") + `\??$`
		if anchor != "" && !regexp.MustCompile(`(?mi)`+heading+`|<a (id|name)="`+anchor+`">`).Match(page) {
			t.Errorf("%s has no section %q", name, anchor)
		}
	}
}
