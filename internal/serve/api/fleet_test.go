package api_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/client"
)

func TestFilesAreRefusedWithEveryLineAndWithinALimit(t *testing.T) {
	l, ctx := newLab(t), t.Context()
	var r client.FleetFiles
	for i := range 30 { // more than the message lists
		r.Files = append(r.Files, client.File{Name: fmt.Sprint(i, ".yaml"), Text: fmt.Sprintf("kind: Config\nname: c%d\npatchs: []\n", i)})
	}
	plan, err := l.PlanFiles(ctx, r)
	if err != nil || len(plan.Refusals) != 30 || plan.Changes == nil {
		t.Errorf("plan: %+v, %v", plan, err)
	}
	_, err = l.ApplyFiles(ctx, r)
	l.assertError(err, client.Invalid, 422, "0.yaml:3: ", "patches")
	if e, _ := errors.AsType[*client.Error](err); fmt.Sprint(e.Refusals) != fmt.Sprint(plan.Refusals) {
		t.Errorf("the apply has other refusals than its plan: %+v", e.Refusals)
	}

	_, err = l.ApplyFiles(ctx, client.FleetFiles{Files: []client.File{{Name: "a.yaml", Text: "{kind: Config, name: a}"}}, Fingerprint: "old"})
	l.assertError(err, client.Conflict, 409, "", "")

	// JSON takes six bytes for each of these characters.
	if _, err = l.PlanFiles(ctx, client.FleetFiles{Files: []client.File{{Name: "a.yaml", Text: strings.Repeat("\x01", 6<<20)}}}); err != nil {
		t.Errorf("the limit for files counts their JSON encoding: %v", err)
	}
	_, err = l.PlanFiles(ctx, client.FleetFiles{Files: []client.File{{Name: "a.yaml", Text: strings.Repeat("\x01", 11<<20)}}})
	l.assertError(err, client.Invalid, 413, "the limit is 64 MiB, including its JSON encoding", "")

	resp, _ := l.rawRequest("GET", "/api/v1/fleet/schema", "", "Authorization", "Bearer "+l.token)
	if text, _ := io.ReadAll(resp.Body); !json.Valid(text) || !strings.Contains(string(text), `"$schema"`) {
		t.Errorf("schema: %s %.200s", resp.Status, text)
	}
}
