package archtest

import (
	"cmp"
	"go/ast"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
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
		if !reached[page] && !reached[filepath.Dir(page)] {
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
		if filepath.Dir(page) == "." || strings.HasPrefix(page, "docs/development/") {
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

// Users find each common task by its usual name: in the README's index, and then in a heading of that page.
func TestCommonTasksAreTwoStepsFromTheReadme(t *testing.T) {
	t.Parallel()
	root := filepath.Join("..", "..")
	readme := readFile(t, filepath.Join(root, "README.md"))
	for _, task := range []string{
		"scale a node pool", "set up SSO", "give read-only access", "rotate the CA", "restore etcd",
		"fix config drift", "open port 443", "upgrade Kubernetes", "import a cluster", "delete everything",
	} {
		row := regexp.MustCompile(`(?mi)^\| \[[^]]+\]\(([^)]+)\) \|.*` + task).FindStringSubmatch(readme)
		if row == nil {
			t.Errorf("no row of the README's index mentions %q", task)
		} else if !headingAnchors(readFile(t, filepath.Join(root, row[1])))[anchorOf(task)] {
			t.Errorf("%s has no heading %q", row[1], task)
		}
	}
}

// Messages, help, console pages and deployment files refer to the manual as docs/PAGE#ANCHOR, or as "HEADING" in
// docs/PAGE.
func TestProductReferencesToDocsResolve(t *testing.T) {
	t.Parallel()
	root := filepath.Join("..", "..")
	reference := regexp.MustCompile(`(?:"([^"\\\n]+)\\?" in |[^/\w]|/blob/main/)(docs/[\w/.-]+\.(?:md|yaml|json))(?:#([\w-]+))?`)
	found := 0
	for _, file := range filesBelow(t, root, "internal", "client", "deploy", "scripts", "compose.yaml", "heroku.yml") {
		text := readFile(t, filepath.Join(root, file))
		if strings.HasSuffix(file, "_test.go") || !strings.Contains(text, "docs/") {
			continue
		}
		for _, m := range reference.FindAllStringSubmatch(text, -1) {
			found++
			page, err := os.ReadFile(filepath.Join(root, m[2]))
			if err != nil {
				t.Errorf("%s: %s does not exist", file, m[2])
			} else if anchor := cmp.Or(m[3], anchorOf(m[1])); anchor != "" && !headingAnchors(string(page))[anchor] {
				t.Errorf("%s: %s has no heading #%s", file, m[2], anchor)
			}
		}
	}
	if found < 20 {
		t.Errorf("found only %d references", found)
	}
}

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

// docPages returns the Markdown files at the root, and under docs and examples.
func docPages(t *testing.T, root string) []string {
	t.Helper()
	pages := slices.DeleteFunc(filesBelow(t, root, "docs", "examples"), func(file string) bool {
		return !strings.HasSuffix(file, ".md")
	})
	return append(pages, "README.md", "ARCHITECTURE.md", "CONTRIBUTING.md", "SECURITY.md", "CHANGELOG.md")
}

// filesBelow returns the files at or below paths, relative to root. It skips test data.
func filesBelow(t *testing.T, root string, paths ...string) (files []string) {
	t.Helper()
	for _, path := range paths {
		err := fs.WalkDir(os.DirFS(root), path, func(file string, d fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case d.Name() == "testdata":
				return fs.SkipDir
			case d.Type().IsRegular():
				files = append(files, file)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return files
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
		all[anchorOf(m[1])] = true
	}
	return all
}

func anchorOf(heading string) string {
	return strings.ReplaceAll(nonAnchorChars.ReplaceAllString(strings.ToLower(heading), ""), " ", "-")
}
