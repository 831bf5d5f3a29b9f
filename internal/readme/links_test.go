package readme

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// root is the repository's root directory, relative to this package.
const root = "../.."

// documents returns all Markdown files of the repository, as paths relative to this package.
func documents(t *testing.T) []string {
	t.Helper()
	var files []string
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && path != root && strings.HasPrefix(d.Name(), "."):
			return filepath.SkipDir
		case filepath.Ext(path) == ".md":
			files = append(files, path)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(files) < 5 {
		t.Fatalf("only %d documents found: %v", len(files), files)
	}
	return files
}

func readText(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

var link = regexp.MustCompile(`\]\(([^)\s]+)\)`)

// TestLinksLeadSomewhere checks the links between documents and into the code, and their anchors.
func TestLinksLeadSomewhere(t *testing.T) {
	for _, file := range documents(t) {
		for _, m := range link.FindAllStringSubmatch(readText(t, file), -1) {
			target, anchor, _ := strings.Cut(m[1], "#")
			if strings.Contains(target, "://") {
				continue
			}
			path := file
			if target != "" {
				path = filepath.Join(filepath.Dir(file), target)
			}
			if _, err := os.Stat(path); err != nil {
				t.Errorf("%s: link to %s: %v", file, m[1], err)
				continue
			}
			if anchor != "" && !slices.Contains(anchors(readText(t, path)), anchor) {
				t.Errorf("%s: link to %s: no such heading", file, m[1])
			}
		}
	}
}

var codeLink = regexp.MustCompile("\\[`(?:([A-Za-z]+)\\.)?([A-Za-z]+)`\\]\\(([^)\\s]+\\.go)\\)")

// TestLinksNameWhatIsThere checks that where a link to Go code names a function or method, the file declares it.
func TestLinksNameWhatIsThere(t *testing.T) {
	links := 0
	for _, file := range documents(t) {
		for _, m := range codeLink.FindAllStringSubmatch(readText(t, file), -1) {
			links++
			declaration := `(?m)^func ` + m[2] + `\(`
			if m[1] != "" {
				declaration = `(?m)^func \(\w+ \*?` + m[1] + `(\[[\w, ]+\])?\) ` + m[2] + `\(`
			}
			code := readText(t, filepath.Join(filepath.Dir(file), m[3]))
			if !regexp.MustCompile(declaration).MatchString(code) {
				t.Errorf("%s: %s does not declare %s", file, m[3], strings.Trim(m[1]+"."+m[2], "."))
			}
		}
	}
	if links < 10 {
		t.Errorf("%d such links found: docs/design.md has more", links)
	}
}

// TestReleasedAnchors checks the sections of docs/operations.md that released programs and alert rules link to. Those
// links cannot be changed, so each anchor must still be followed by the help that it stood for, or by a link to it.
func TestReleasedAnchors(t *testing.T) {
	page := readText(t, filepath.Join(root, "docs", "operations.md"))
	for anchor, help := range map[string]string{
		"a-machine-is-lost":  "chord repair",
		"alerts":             "chord.rules.yaml",
		"backup-and-restore": "(backup.md)",
		"clocks":             "NTP",
		"closed-keys":        "chord recover",
		"damaged-disk":       "replace the disk",
		"full-disk":          "no space left in the store",
		"full-memory":        "--max-memory",
		"is-the-ring-well":   "chord drain --undo",
		"security":           "(security.md)",
		"settings":           "(configuration.md)",
		"sizes-and-limits":   "(limits.md)",
		"starting":           "(deployment.md#starting-a-ring)",
		"troubleshooting":    "has not joined the ring",
		"upgrading":          "(upgrading.md)",
		"wrong-answers":      "chordsim replay",
	} {
		if text := section(page, anchor); !strings.Contains(text, help) {
			t.Errorf("docs/operations.md#%s does not lead to %q, but to:\n%s", anchor, help, text)
		}
	}
}

// Released programs and alert rules also link to the section on upgrading in docs/maintenance.md.
func TestReleasedUpgradingAnchor(t *testing.T) {
	page := readText(t, filepath.Join(root, "docs", "maintenance.md"))
	if text := section(page, "upgrading"); !strings.Contains(text, "(upgrading.md)") {
		t.Errorf("docs/maintenance.md#upgrading does not lead to upgrading.md, but to:\n%s", text)
	}
}

// TestPrintedSections checks the other sections that programs name in their errors, help texts and COMMAND DOCS.
func TestPrintedSections(t *testing.T) {
	for target, help := range map[string]string{
		"dashboard.md#api":                    "/api/v1/",
		"eviction.md#policies":                "allkeys-lru",
		"import-export.md#exporting-to-redis": "#what-cannot-be-exported)",
		"redis.md#commands":                   "behave as in Redis",
		"upgrading.md#downgrading":            "chordd downgrade",
	} {
		name, anchor, _ := strings.Cut(target, "#")
		if text := section(readText(t, filepath.Join(root, "docs", name)), anchor); !strings.Contains(text, help) {
			t.Errorf("docs/%s does not lead to %q, but to:\n%s", target, help, text)
		}
	}
}

// section returns a document's text from an anchor up to the next anchor, or "" if the anchor does not exist. An
// explicit anchor directly above a heading counts as that heading's.
func section(document, anchor string) string {
	var text strings.Builder
	inside, hasBody := false, false
	for line := range strings.Lines(document) {
		names := anchors(line)
		switch {
		case slices.Contains(names, anchor):
			inside = true
		case inside && hasBody && names != nil:
			return text.String()
		}
		if inside {
			text.WriteString(line)
			hasBody = hasBody || !strings.HasPrefix(line, "#") && strings.TrimSpace(explicitAnchor.ReplaceAllString(line, "")) != ""
		}
	}
	return text.String()
}

var pageURL = regexp.MustCompile(`github\.com/chordkv/chord/blob/main/([\w/.-]+\.md)(?:#([\w-]+))?`)

// TestProgramsLinkToPages checks the URLs of documents that appear in the Go sources and under deploy.
func TestProgramsLinkToPages(t *testing.T) {
	text := sources(t, ".go", ".") + sources(t, "", "deploy")
	urls := pageURL.FindAllStringSubmatch(text, -1)
	if len(urls) == 0 {
		t.Fatal("found no URL of a document")
	}
	for _, m := range urls {
		page, err := os.ReadFile(filepath.Join(root, m[1]))
		if err != nil {
			t.Errorf("link to %s: %v", m[0], err)
		} else if m[2] != "" && !slices.Contains(anchors(string(page)), m[2]) {
			t.Errorf("link to %s: no such anchor", m[0])
		}
	}
}

// TestReadmeListsAllPages checks that every page under docs is listed in its directory's index.
func TestReadmeListsAllPages(t *testing.T) {
	for index, pattern := range map[string]string{
		"docs/README.md":           "[a-z]*.md",
		"docs/internals/README.md": "[a-z]*.md",
		"docs/decisions/README.md": "0*.md",
	} {
		index = filepath.Join(root, index)
		text := readText(t, index)
		pages, err := fs.Glob(os.DirFS(filepath.Dir(index)), pattern)
		if err != nil || len(pages) == 0 {
			t.Fatalf("no pages match %s: %v", pattern, err)
		}
		for _, page := range pages {
			if !strings.Contains(text, "]("+page+")") {
				t.Errorf("%s has no link to %s", index, page)
			}
		}
	}
}

var (
	notInAnchors   = regexp.MustCompile("[^a-z0-9 _-]")
	explicitAnchor = regexp.MustCompile(`<a id="([^"]+)"></a>`)
)

// anchors returns the anchors of a document: those that GitHub derives from headings, and the explicit ones.
func anchors(text string) []string {
	var all []string
	for line := range strings.Lines(text) {
		if heading := strings.TrimLeft(line, "#"); heading != line {
			name := notInAnchors.ReplaceAllString(strings.ToLower(strings.TrimSpace(heading)), "")
			all = append(all, strings.ReplaceAll(name, " ", "-"))
		}
		for _, m := range explicitAnchor.FindAllStringSubmatch(line, -1) {
			all = append(all, m[1])
		}
	}
	return all
}
