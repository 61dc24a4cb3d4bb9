package term

import (
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/client"
)

func TestAPlanHasATotalOnlyIfThatIsItsWholeCost(t *testing.T) {
	price := client.Price{Net: "10.00", Gross: "11.90", Currency: "EUR"}
	row := func(action string) client.ResourceChange {
		return client.ResourceChange{Kind: "worker", Name: "a\x1b[2J", Action: action, After: "cpx22", Monthly: price}
	}
	for other, wantsTotal := range map[string]bool{client.ActionCreate: true, client.ActionReplace: false} {
		var out strings.Builder
		WritePlan(&out, client.ResourcePlan{Rows: []client.ResourceChange{row(client.ActionCreate), row(other)}})
		if text := out.String(); strings.Contains(text, "Total") != wantsTotal || strings.Contains(text, "\x1b") {
			t.Errorf("with %s, got %q", other, text)
		}
	}
}
