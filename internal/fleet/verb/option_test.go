package verb

import (
	"slices"
	"strings"
	"testing"
)

func TestIntOptionsAreFormattedAsNumbers(t *testing.T) {
	type options struct {
		Size  int `json:"size"`
		Count int `json:"count" arg:"last"`
	}
	got := Verb{Options: options{}}.FormatArgs(options{Size: 2, Count: 3})
	if want := []string{"3", "--size=2"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestParseArgs(t *testing.T) {
	for _, tc := range []struct {
		v          Verb
		args, want string
	}{
		{Reboot, "--hard --pods=stop --wait", "hard=true&pods=stop"},
		{Power, "cycle --lose-quorum", "loseQuorum=true&state=cycle"},
		{Replace, "--with NAME --lost", "lost=true"},
		{Recover, "--lost cp-2,cp-3 --snapshot FILE --yes", "lost=cp-2%2Ccp-3"},
	} {
		if got := tc.v.ParseArgs(strings.Fields(tc.args)).Encode(); got != tc.want {
			t.Errorf("%s %s: got %s, want %s", tc.v.Command(), tc.args, got, tc.want)
		}
	}
}

func TestPagesCanShowEveryOption(t *testing.T) {
	for _, v := range append(GeneratedFor(Server), GeneratedFor(Cluster)...) {
		for _, o := range v.OptionList() {
			if o.Label == "" && !o.NoForm && o.Name != "yes" {
				t.Errorf("%s: option %s has no label", v.Kind, o.Name)
			}
			if len(o.Choices()) != len(o.Values) {
				t.Errorf("%s: enumChoices lacks a value of option %s", v.Kind, o.Name)
			}
		}
	}
}
