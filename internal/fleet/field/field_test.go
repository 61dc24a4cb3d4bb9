package field_test

import (
	"net/url"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
)

type change struct {
	Color   *string       `json:"color" enum:",red,blue" empty:"red" doc:"color of the case"`
	MaxMTU  *int          `json:"maxMTU" form:"mtu" label:"MTU"`
	Quiet   *bool         `json:"quiet" flag:"silent"`
	Days    *[]string     `json:"days"`
	Force   bool          `json:"force" flag:"-" form:"-"`
	Timeout time.Duration `json:"timeout"`
}

type color string

type record struct {
	Color   color
	MaxMTU  int
	Quiet   bool
	Days    []string
	Force   string
	Timeout time.Duration
}

func TestNamesAndHelpFollowTheTags(t *testing.T) {
	var got []string
	for _, f := range field.Of(change{}) {
		got = append(got, strings.Join([]string{f.Flag(), f.FormName(), f.Display(), f.Help()}, "|"))
	}
	want := []string{"color|color|red|color of the case; one of red, blue; default: red", "max-mtu|mtu||", "silent|quiet||", "days|days||", "|||"}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAStructInheritsTheTagsThatItLacks(t *testing.T) {
	fields := map[string]field.Field{}
	for _, f := range field.Of(client.NewCluster{}) {
		fields[f.Name] = f
	}
	if talos := fields["talosVersion"]; talos.FormName() != "talos" || !strings.Contains(talos.Doc, "default:") {
		t.Errorf("input %q, doc %q: want the input of ClusterChange and the doc of NewCluster", talos.FormName(), talos.Doc)
	}
}

func TestCopyChangesOnlyWhatIsGiven(t *testing.T) {
	got := record{Color: "red", MaxMTU: 1400, Quiet: true, Force: "kept"}
	field.Copy(&got, change{Color: new("blue"), Quiet: new(false), Days: &[]string{"Sat"}, Force: true, Timeout: time.Hour})
	if want := (record{Color: "blue", MaxMTU: 1400, Days: []string{"Sat"}, Force: "kept"}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestReadForm(t *testing.T) {
	for _, c := range []struct {
		why, form string
		want      change
		refusal   string
	}{
		{why: "absent fields stay nil"},
		{why: "empty fields are set to zero", form: "color=&mtu=&quiet=false", want: change{Color: new(""), MaxMTU: new(0), Quiet: new(false)}},
		{why: "values are trimmed", form: "color=+red&mtu=9+&days=Sat,+Sun,", want: change{Color: new("red"), MaxMTU: new(9), Days: &[]string{"Sat", "Sun"}}},
		{why: "a ticked box wins over its hidden input", form: "quiet=true&quiet=false", want: change{Quiet: new(true)}},
		{why: "a field without an input is not read", form: "force=true&-=true&=true"},
		{why: "a number must be one", form: "mtu=many", refusal: `MTU: "many" is not a number`},
		{why: "a value must be allowed", form: "color=green", refusal: `unknown color "green"`},
	} {
		form, err := url.ParseQuery(c.form)
		if err != nil {
			t.Fatal(err)
		}
		got, err := field.ReadForm[change](form)
		if c.refusal == "" && (err != nil || !reflect.DeepEqual(got, c.want)) {
			t.Errorf("%s: got %+v, %v", c.why, got, err)
		}
		if c.refusal != "" && (fleet.KindOf(err) != fleet.Invalid || err.Error() != c.refusal) {
			t.Errorf("%s: got %v, want %s", c.why, err, c.refusal)
		}
	}
}
