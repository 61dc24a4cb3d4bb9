package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/talos-manager/talos-manager/internal/base/tier"
)

// What a script of a user did with a release it does today: with the same exit codes, JSON and files. These are the scripts that tested the
// release. The file "corrected" beside them, if there is one, names lines whose result was wrong: why, the line, and how it is today. A script that
// has not changed since then runs with today's.
func TestReleasedScriptsStillWork(t *testing.T) {
	tier.Integration(t, tier.Slow)
	files, err := filepath.Glob("testdata/released/*/*.txtar")
	if err != nil || len(files) == 0 {
		t.Fatalf("no release is known: %v", err)
	}
	folders := map[string]string{}
	for _, file := range files {
		release := filepath.Dir(file)
		script := promised(reworded.Replace(read(t, file)))
		if today, err := os.ReadFile(filepath.Join("testdata", filepath.Base(file))); err == nil && promised(string(today)) == script {
			continue
		}
		corrected, err := os.ReadFile(filepath.Join(release, "corrected"))
		if err != nil && !os.IsNotExist(err) {
			t.Fatal(err)
		}
		for paragraph := range strings.SplitSeq(strings.TrimSpace(string(corrected)), "\n\n") {
			if paragraph == "" {
				continue
			}
			lines := strings.Split(paragraph, "\n")
			if len(lines) < 3 {
				t.Fatalf("%s/corrected: what is %q?", release, paragraph)
			}
			script = strings.ReplaceAll(script, lines[1]+"\n", strings.Join(lines[2:], "\n")+"\n")
		}
		if folders[release] == "" {
			folders[release] = t.TempDir()
		}
		if err := os.WriteFile(filepath.Join(folders[release], filepath.Base(file)), []byte(script), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	for release, folder := range folders {
		t.Run(filepath.Base(release), func(t *testing.T) {
			testscript.Run(t, testscript.Params{Dir: folder, RequireExplicitExec: true, Setup: setup, Cmds: commands()})
		})
	}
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

// promised is a script without what it wants of words and tables: those are for people, and change.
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
		case len(words) == 0:
		case words[0] == "stderr", words[0] == "stdout" && !forPrograms:
			continue
		case words[0] == "exec", words[0] == "exits":
			forPrograms = strings.Contains(line, " -o json") || strings.Contains(line, " -o yaml")
		}
		kept = append(kept, line)
	}
	return strings.Join(append(kept, files), "\n")
}
