package fleet

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
)

// Programs rely on the codes, so the docs must list each with the text that pages show.
func TestEveryCauseIsInTheDocs(t *testing.T) {
	docs, err := os.ReadFile("../../docs/reference/rest-api.md")
	if err != nil {
		t.Fatal(err)
	}
	for code, words := range codeDescriptions {
		if !strings.Contains(string(docs), fmt.Sprintf("- `%s`: %s\n", string(code), words)) {
			t.Errorf("%s, %s: docs/reference/rest-api.md does not have it", string(code), words)
		}
	}
}

// Wrapping an error keeps its cause. A new hint replaces its remedies.
func TestACauseSurvivesWrapping(t *testing.T) {
	inner := Errorf(Refused, "no disk").WithCause(Cause{Code: CodeNoDisk, Disks: []Disk{{Name: "sda"}}}).WithHint("assign one: %s", Command("server assign", "db-1", "--disk", "WWID"))
	c := CauseOf(fmt.Errorf("choose: %w", inner))
	if c.Code != CodeNoDisk || len(c.Disks) != 1 || len(c.Remedies) != 1 || c.Remedies[0].Command != "talos-manager server assign db-1 --disk WWID" || c.Remedies[0].Target != "db-1" {
		t.Errorf("it is %+v", c)
	}
	c = CauseOf(Errorf(Refused, "%w", inner).WithHint("%s, or %s", AdviceOf(inner), Command("server install", NamePlaceholder)))
	if c.Code != CodeNoDisk || len(c.Remedies) != 2 || c.Remedies[1].Target != "" || c.Remedies[1].Command != "talos-manager server install NAME" {
		t.Errorf("with another hint it is %+v", c)
	}
	if c := CauseOf(errors.New("boom")); !c.Empty() {
		t.Errorf("of nobody's error it is %+v", c)
	}
}
