package progress

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// Commands in a hint appear as button labels. CLI-only commands appear as copyable text.
func TestHintShowsCommandsAsButtonLabels(t *testing.T) {
	op := fleet.Operation{ID: "o1", State: fleet.Failed}
	a := fleet.Advicef("log in to it (%s); else `%s`, then %s", fleet.Command("server ssh", "db-1"), fleet.Command("server install", "db-2", "--override-uuid"), fleet.Command("operation retry", "o1"))
	op.Hint, op.Cause.Remedies = a.Text, a.Remedies
	want := []page.HintPiece{{Text: "Log in to it ("}, {Command: "talos-manager server ssh db-1"}, {Text: "); else "}, {Text: "“Install Talos on db-2”"}, {Text: ", then "}, {Text: "“Retry”"}, {}}
	if diff := cmp.Diff(want, page.SplitHint(op)); diff != "" {
		t.Errorf("the hint (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([]page.Option{{Value: "/install?server=db-2", Name: "Install Talos on db-2…"}}, page.RemedyLinks(page.OperationRemedies(op))); diff != "" {
		t.Errorf("the buttons (-want +got):\n%s", diff)
	}
	here := RunData{Op: op, Recovery: Recovery{BackURL: "/servers/s1", Server: "db-1"}}
	here.Op.Cause.Remedies = []fleet.Remedy{fleet.Command("server show", "db-1"), fleet.Command("server rescue", "db-1"), fleet.Command("server show", "db-2")}
	var buttons []page.Option
	for _, a := range here.remedyActions(t.Context()) {
		buttons = append(buttons, page.Option{Value: a.Href, Name: a.Label})
	}
	if diff := cmp.Diff([]page.Option{{Value: "/servers/db-1/rescue", Name: "Boot the rescue system on db-1…"}, {Value: "/servers/db-2", Name: "View db-2"}}, buttons); diff != "" {
		t.Errorf("on the page of its server (-want +got):\n%s", diff)
	}
}

// Operations that an earlier release stopped store their commands only as text.
func TestAHintsCommandsLeadToPages(t *testing.T) {
	for _, tc := range []struct {
		why, hint string
		want      []page.Option
	}{
		{"no command", "look at its screen", nil},
		{"a server's form is open", "talos-manager server assign db-1 --ephemeral-disk ''", []page.Option{{Value: "/servers/db-1/assign", Name: "Edit the assignment of db-1…"}}},
		{"a name that stands for any leads to the list", "talos-manager server assign cp-1 --cluster NAME; talos-manager server install NAME", []page.Option{{Value: "/servers/cp-1/assign", Name: "Edit the assignment of cp-1…"}, {Value: "/install", Name: "Install Talos…"}}},
		{"in a sentence", "order a new one: talos-manager server install worker-7.", []page.Option{{Value: "/install?server=worker-7", Name: "Install Talos on worker-7…"}}},
		{"of an operation", "retry the later one: talos-manager operation retry d0f3k2", []page.Option{{Value: "/operations/d0f3k2", Name: "View operation"}}},
		{"twice the same", "`talos-manager account check robot`, then talos-manager server sync", []page.Option{{Value: "/accounts", Name: "View providers"}}},
		{"what only a shell does", "talos-manager server ssh db-1", nil},
	} {
		if diff := cmp.Diff(tc.want, page.RemedyLinks(page.OperationRemedies(fleet.Operation{Hint: tc.hint}))); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tc.why, diff)
		}
	}
}

// The button of a server that did not fetch its config must not start the same install again.
func TestTheOfferToPushOpensAPlanThatPushes(t *testing.T) {
	got := page.RemedyLinks([]fleet.Remedy{fleet.Command("server install", "db-2", "--delivery", "push", "--static-network")})
	want := []page.Option{{Value: "/install/plan?delivery=push&server=db-2&staticNetwork=true", Name: "Reinstall and push the config…"}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the buttons (-want +got):\n%s", diff)
	}
}
