package cli

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/talos-manager/talos-manager/internal/base/tier"
)

// olderReleases are all but the latest. Their live scripts run nightly.
var olderReleases = []string{"39d8bdb", "9d40c624", "56b3774d"}

// What a script of a user did with a release it does today: with the same exit codes, JSON and files. These are the scripts that tested the
// release. A script runs only once, even if several releases have it; if it has not changed since then, it runs with today's.
func TestReleasedScriptsStillWork(t *testing.T) {
	covered := map[string]bool{} // by name and text; the name decides how a script is set up
	for _, file := range globScripts(t, "testdata") {
		covered[filepath.Base(file)+promised(read(t, file))] = true
	}

	// The latest release goes first, so that a script which it shares with an older one stays in CI.
	files := globScripts(t, "testdata/released/*")
	isOlder := func(file string) bool { return slices.Contains(olderReleases, filepath.Base(filepath.Dir(file))) }
	older := slices.DeleteFunc(slices.Clone(files), func(file string) bool { return !isOlder(file) })
	groups := map[string]fstest.MapFS{}
	for _, file := range append(slices.DeleteFunc(files, isOlder), older...) {
		name, group := filepath.Base(file), filepath.Base(filepath.Dir(file))
		script := corrected(t, filepath.Dir(file), promised(reworded.Replace(read(t, file))))
		if covered[name+script] || covered[name+promised(read(t, file))] {
			continue
		}
		covered[name+script] = true
		if isOlder(file) && strings.HasPrefix(name, "live-") {
			group += "-live"
		}
		if groups[group] == nil {
			groups[group] = fstest.MapFS{}
		}
		groups[group][name] = &fstest.MapFile{Data: []byte(script)}
	}

	for group, scripts := range groups {
		t.Run(group, func(t *testing.T) {
			need := tier.Slow
			if strings.HasSuffix(group, "-live") {
				need = tier.Nightly
			}
			tier.Integration(t, need)
			t.Parallel()
			dir := t.TempDir()
			if err := os.CopyFS(dir, scripts); err != nil {
				t.Fatal(err)
			}
			testscript.Run(t, testscript.Params{Dir: dir, RequireExplicitExec: true, Setup: setup, Cmds: commands()})
		})
	}
}

func globScripts(t *testing.T, dir string) []string {
	t.Helper()
	files, err := filepath.Glob(dir + "/*.txtar")
	if err != nil || len(files) == 0 {
		t.Fatalf("no scripts in %s: %v", dir, err)
	}
	return files
}

// corrected applies the file "corrected" of a release, if there is one. It names lines whose result was wrong: why, the
// line, and how it is today.
func corrected(t *testing.T, release, script string) string {
	t.Helper()
	corrections, err := os.ReadFile(filepath.Join(release, "corrected"))
	if err != nil && !os.IsNotExist(err) {
		t.Fatal(err)
	}
	for paragraph := range strings.SplitSeq(strings.TrimSpace(string(corrections)), "\n\n") {
		if paragraph == "" {
			continue
		}
		lines := strings.Split(paragraph, "\n")
		if len(lines) < 3 {
			t.Fatalf("%s/corrected: what is %q?", release, paragraph)
		}
		script = strings.ReplaceAll(script, lines[1]+"\n", strings.Join(lines[2:], "\n")+"\n")
	}
	return script
}

// reworded updates the sentences that released scripts wait for or match in a terminal or an editor.
var reworded = strings.NewReplacer(
	"API token of the Cloud project: ", "Cloud project API token: ",
	"password of the Robot", "Robot webservice password",
	"password of http", "password for http",
	"In effect: ", `Effective\s+on\s+apply:\s+`,
	"Disk of metal-", "Disk for metal-",
	"Which disk of", "Select the install disk for",
	"goes on waiting", "keeps waiting",
	"send it to a file", "redirect it to a file",
	"Your text is in", "Your edits are in",
	"'This is wrong'", "'^#: Error:'",
	`one\s+after\s+the\s+other`, `one\s+at\s+a\s+time`,
	"(?s)does not answer", "(?s)unreachable",
	"ended at gate", "stopped at gate",
	"cp-1 asks", "cp-1 needs input",
	"then Ctrl-D", "then press Ctrl-D",
	"Who can say yes:", "Approvers:",
	"grep -q half-way", "grep -q partially",
	"These volumes stay:", "These volumes are kept:",
	"itself included:", "including itself:",
	"you gave no answer", "no answer was entered",
	"somebody else has answered that question meanwhile", "someone else has already answered this prompt",
	"somebody else has settled it", "someone else has already answered",
)

// promised is a script without its comments, and without what it wants of words and tables: those are for people, and change.
func promised(script string) string {
	commands, files := script, ""
	if i := strings.Index(script, "\n-- "); i >= 0 {
		commands, files = script[:i], script[i+1:]
	}
	var kept []string
	forPrograms := false
	for line := range strings.SplitSeq(commands, "\n") {
		words := strings.Fields(strings.TrimPrefix(line, "! "))
		switch {
		case len(words) == 0, strings.HasPrefix(line, "#"):
			continue
		case words[0] == "stderr", words[0] == "stdout" && !forPrograms:
			continue
		case words[0] == "exec", words[0] == "exits":
			forPrograms = strings.Contains(line, " -o json") || strings.Contains(line, " -o yaml")
		}
		kept = append(kept, line)
	}
	return strings.Join(append(kept, files), "\n")
}
