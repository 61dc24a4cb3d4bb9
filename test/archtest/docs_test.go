package archtest

import (
	"go/ast"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	linkPattern      = regexp.MustCompile(`\]\(([^)\s]+)\)|(?:src|srcset)="([^"]+)"`)
	headingPattern   = regexp.MustCompile(`(?m)^#+ (.+)$`)
	codeFencePattern = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	nonAnchorChars   = regexp.MustCompile(`[^\p{L}\p{N} _-]`)
)

// Every link in the README and the docs points to an existing file and heading, and every page is linked.
func TestDocLinksResolve(t *testing.T) {
	t.Parallel()
	root := filepath.Join("..", "..")
	reached := map[string]bool{"README.md": true}
	for _, page := range docPages(t, root) {
		text := readFile(t, filepath.Join(root, page))
		for _, m := range linkPattern.FindAllStringSubmatch(codeFencePattern.ReplaceAllString(text, ""), -1) {
			to := m[1] + m[2]
			if strings.HasPrefix(to, "https://") {
				continue
			}
			name, heading, _ := strings.Cut(to, "#")
			file := page
			if name != "" {
				file = filepath.Join(filepath.Dir(page), name)
			}
			info, err := os.Stat(filepath.Join(root, file))
			if err != nil {
				t.Errorf("%s: the link to %s leads nowhere", page, to)
				continue
			}
			reached[file] = true
			if !info.IsDir() && heading != "" && !headingAnchors(readFile(t, filepath.Join(root, file)))[heading] {
				t.Errorf("%s: %s has no heading #%s", page, file, heading)
			}
		}
	}

	for _, page := range docPages(t, root) {
		if !reached[page] && !reached[filepath.Dir(page)] && !hasMoved(readFile(t, filepath.Join(root, page))) {
			t.Errorf("no link leads to %s", page)
		}
	}
}

// The README's table lists every page of the manual, and each page says what it is for before its first section.
func TestEveryPageIsListedAndIntroduced(t *testing.T) {
	t.Parallel()
	root := filepath.Join("..", "..")
	readme := readFile(t, filepath.Join(root, "README.md"))
	introduction := regexp.MustCompile(`^# .+\n\n[\p{L}\x60]`)
	for _, page := range docPages(t, root) {
		text := readFile(t, filepath.Join(root, page))
		if filepath.Dir(page) != "docs" || hasMoved(text) {
			continue
		}
		if !regexp.MustCompile(`(?m)^\| \[.+\]\(` + regexp.QuoteMeta(page) + `\) \|`).MatchString(readme) {
			t.Errorf("the table in README.md does not list %s", page)
		}
		if !introduction.MatchString(text) {
			t.Errorf("%s must begin with a title, and a sentence on what it is for", page)
		}
	}
}

// hasMoved reports whether a page only leads to its successor, for links in earlier releases.
func hasMoved(page string) bool { return strings.HasPrefix(page, "This page has moved: ") }

// Readers have only this repository. A comment must not cite a document outside it, and must describe any external issue that it
// mentions. An issue's URL is allowed where it shows when a workaround can be removed.
func TestCommentsCiteOnlyAvailableDocuments(t *testing.T) {
	documents := regexp.MustCompile(`(?:^|[\s(])((?:docs/[\w/-]+|[A-Z]+)\.md)\b`)
	issues := regexp.MustCompile(`[\w-]+#\d+`)
	forEachGoFile(t, func(path string, _ []byte, file *ast.File, files *token.FileSet) {
		for _, group := range file.Comments {
			text, at := group.Text(), files.Position(group.Pos())
			for _, m := range documents.FindAllStringSubmatch(text, -1) {
				if _, err := os.Stat(filepath.Join("..", "..", m[1])); err != nil {
					t.Errorf("%s: %s is not in this repository: state the fact in the comment", at, m[1])
				}
			}
			if m := issues.FindString(text); m != "" {
				t.Errorf("%s: describe what %s is about", at, m)
			}
		}
	})
}

// docPages returns the Markdown files at the root and under docs.
func docPages(t *testing.T, root string) (all []string) {
	t.Helper()
	err := filepath.WalkDir(filepath.Join(root, "docs"), func(path string, d fs.DirEntry, err error) error {
		if err == nil && strings.HasSuffix(path, ".md") {
			name, err := filepath.Rel(root, path)
			all = append(all, name)
			return err
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return append(all, "README.md", "ARCHITECTURE.md", "CONTRIBUTING.md", "SECURITY.md", "CHANGELOG.md")
}

func readFile(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// headingAnchors returns the URL fragments of a page's headings.
func headingAnchors(page string) map[string]bool {
	all := map[string]bool{}
	for _, m := range headingPattern.FindAllStringSubmatch(codeFencePattern.ReplaceAllString(page, ""), -1) {
		all[strings.ReplaceAll(nonAnchorChars.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-")] = true
	}
	return all
}
