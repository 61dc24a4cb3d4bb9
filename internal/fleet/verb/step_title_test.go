package verb

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// stepDeclaration matches a step's name in a struct literal, in a constant, or in a call that builds steps.
var stepDeclaration = regexp.MustCompile(`(?:Name: |[sS]tep\w* += |Steps?\((?:\w+, )?)"([^"]+)"`)

// The steps of an operation depend on its options and its target, so the test finds them in the source.
func TestOnlyRealStepsHaveTitles(t *testing.T) {
	declared := map[string]bool{}
	for _, pattern := range []string{"*.go", "../../operation/*.go", "../../operation/*/*.go"} {
		files, err := filepath.Glob(pattern)
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			if strings.HasSuffix(file, "_test.go") {
				continue
			}
			source, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			for _, match := range stepDeclaration.FindAllSubmatch(source, -1) {
				declared[string(match[1])] = true
			}
		}
	}

	for name := range stepTitles {
		if !declared[name] {
			t.Errorf("no operation has the step %q", name)
		}
	}
}

func TestStepTitleFallsBackToTheName(t *testing.T) {
	for name, want := range map[string]string{ApprovalStep: "request approval", "write the image": "write the image", "": ""} {
		if got := StepTitle(name); got != want {
			t.Errorf("StepTitle(%q) = %q, want %q", name, got, want)
		}
	}
}
