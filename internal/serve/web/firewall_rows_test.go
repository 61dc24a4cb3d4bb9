package web_test

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
)

func TestCustomRulesAreEditedAsRows(t *testing.T) {
	t.Parallel()
	l := newLabWithNodes(t, "control-plane-1")
	on := "/clusters/" + l.nodes.ClusterRecord(t).ID + "/firewall/on"
	assertRules := func(preview *parsedPage, want ...string) {
		t.Helper()
		if got := strings.Split(defaultFormValues(preview.form(t, on)).Get("ports"), "\n"); !slices.Equal(got, want) {
			t.Errorf("got the rules %q, want %q", got, want)
		}
	}
	rules := []string{
		"80: tcp 8080", "game: tcp+udp 7777,8000-8100 from cluster,2001:db8::/32 on all",
		"dns: udp 53 from 203.0.113.9 on controlplanes",
	}
	released := l.postNoRedirect(t, on, url.Values{"form": {"firewall"}, "ports": {strings.Join(rules, "\r\n")}})
	form := l.get(t, l.get(t, released.Header.Get("Location"), http.StatusOK).linkWithText(t, "Back"), http.StatusOK)
	assertRules(l.submit(t, form, on, nil, http.StatusOK), rules...)

	for problem, row := range map[string]url.Values{
		"no ports":          {"rule3Name": {"web"}},
		"not a port":        {"rule3Ports": {"80 on all"}},
		"not an IP address": {"rule3Ports": {"80"}, "rule3Sources": {"cluster on all"}},
		"named dns":         {"rule3Ports": {"80"}, "rule3Name": {"DNS"}},
	} {
		row.Set("rule0Remove", "true")
		p := l.submit(t, form, on, row, http.StatusUnprocessableEntity)
		p.assertFieldError(t, "firewall-rule3", problem)
		fixed := url.Values{"rule3Name": {""}, "rule3Ports": {"443"}, "rule3Sources": {""}}
		assertRules(l.submit(t, p, on, fixed, http.StatusOK), rules[1], rules[2], "tcp-443: tcp 443")
	}
}
