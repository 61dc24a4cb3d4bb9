package page_test

import (
	"net/url"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

func TestRequestFieldsDrawAnInputForEachKind(t *testing.T) {
	values := struct {
		Quiet  *bool  `json:"quiet" label:"quiet"`
		Color  string `json:"color" label:"color" enum:"red,blue"`
		Size   string `json:"size" label:"size" enum:"s,m" empty:"m"`
		MTU    int    `json:"mtu" label:"MTU" doc:"largest packet"`
		Token  string `json:"token" label:"token" writeOnly:"true"`
		Custom string `json:"custom" label:"custom"`
		Bare   string `json:"bare"`
	}{Quiet: new(true), MTU: 1400, Token: "swordfish"}

	var html strings.Builder
	request := page.RequestForm{Form: "f", Values: values, Except: []string{"custom"}, Proposed: url.Values{"mtu": {"9000"}}}
	if err := page.RequestFields(request).Render(t.Context(), &html); err != nil {
		t.Fatal(err)
	}

	for text, want := range map[string]bool{
		`name="quiet" value="true" checked`:        true,
		`type="hidden" name="quiet" value="false"`: true,
		`<option value="" selected>None`:           true,
		`<option value="m" selected>`:              true,
		`value="9000"`:                             true,
		`Largest packet.`:                          true,
		`name="token" type="password"`:             true,
		`swordfish`:                                false,
		`custom`:                                   false,
		`bare`:                                     false,
	} {
		if strings.Contains(html.String(), text) != want {
			t.Errorf("contains %s: %t, want %t\n%s", text, !want, want, &html)
		}
	}
}
