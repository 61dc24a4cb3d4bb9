package clusterspec

import (
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// members parses "a:small:fsn1 b:small:nbg1:off". Further flags are down, deleted, foreign and endpoint.
func members(text string) (all []Member) {
	for word := range strings.FieldsSeq(text) {
		f := append(strings.Split(word, ":"), "")
		all = append(all, Member{
			Name: f[0], Type: f[1], Location: f[2], IsOwned: f[3] != "foreign", IsEndpoint: f[3] == "endpoint",
			State: map[string]State{"down": Down, "off": Off, "deleted": Deleted}[f[3]],
		})
	}
	return all
}

// summarize returns "-a" for a removal, "+fsn1" for an addition, and "a>fsn1" for a replacement.
func summarize(c Change, err error) string {
	if err != nil {
		return string(fleet.KindOf(err))
	}
	var words []string
	for _, m := range c.Remove {
		words = append(words, "-"+m.Name)
	}
	for _, locations := range c.Add {
		words = append(words, "+"+locations[0])
	}
	for _, r := range c.Replace {
		words = append(words, r.Old.Name+">"+append(r.Locations, "")[0])
	}
	return strings.Join(words, " ")
}

func TestDecide(t *testing.T) {
	const (
		two     = "a:small:fsn1 b:small:nbg1 "
		three   = two + "c:small:hel1"
		refused = string(fleet.Refused)
	)
	for _, c := range []struct {
		name, members string
		count, former int
		roll, lost    string
		want          string
	}{
		{name: "complete", members: three, count: 3},
		{name: "one to three", members: "a:small:nbg1", count: 3, want: "+fsn1 +hel1"},
		{name: "three to five", members: three, count: 5, want: "+fsn1 +nbg1"},
		{name: "lower", members: three, count: 1, former: 3, want: refused},
		{name: "lower during a roll", members: three, count: 1, former: 3, roll: "big", want: refused},
		{name: "deleted", members: two + "c:small:hel1:deleted", count: 3, want: "-c +hel1"},
		{name: "off", members: two + "c:small:hel1:off", count: 3, want: refused},
		{name: "off and named", members: two + "c:small:hel1:off", count: 3, lost: "c", want: "-c +hel1"},
		{name: "down", members: two + "c:small:hel1:down", count: 5, want: refused},
		{name: "down and named", members: two + "c:small:hel1:down", count: 3, lost: "c", want: refused},
		{name: "up and named", members: three, count: 3, lost: "c", want: refused},
		{name: "another type without a roll", members: two + "c:big:hel1", count: 3},
		{name: "roll", members: three, count: 3, roll: "big", want: "a>fsn1 b>nbg1 c>hel1"},
		{name: "roll of one", members: "a:small:hel1", count: 1, roll: "big", want: "a>hel1"},
		{name: "the endpoint goes last", members: "a:small:fsn1:endpoint b:small:nbg1 c:big:hel1", count: 3, roll: "big", want: "b>nbg1 a>fsn1"},
		{name: "interrupted roll", members: three + " d:big:fsn1", count: 3, former: 3, roll: "big", want: "a> b>nbg1 c>hel1"},
		{name: "lost before a roll", members: two + "c:small:hel1:deleted", count: 3, roll: "big", want: "-c +hel1 a>fsn1 b>nbg1"},
		{name: "a foreign server is not deleted", members: two + "c:small:hel1:foreign", count: 3, roll: "big", want: refused},
		{name: "a dedicated server stays", members: two + "c::", count: 3, roll: "big", want: "a>fsn1 b>nbg1"},
	} {
		f := Facts{
			Spec:    fleet.ControlPlaneSpec{Type: "small", Locations: []string{"fsn1", "nbg1", "hel1"}, Count: c.count},
			Members: members(c.members), FormerCount: c.former, Lost: strings.Fields(c.lost), Roll: c.roll != "",
		}
		if f.Roll {
			f.Spec.Type = c.roll
		}
		if got := summarize(Decide(f)); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
