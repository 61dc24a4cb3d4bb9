package cli

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
)

func TestEveryFieldHasAFlag(t *testing.T) {
	t.Parallel()
	root := (&program{}).root()
	for command, request := range map[string]any{
		"cluster create":       client.NewCluster{},
		"cluster update":       client.ClusterChange{},
		"cluster policy":       client.Policy{},
		"server add":           client.NewServer{},
		"server assign":        client.AssignmentChange{},
		"config create":        client.ConfigContents{},
		"config update":        client.ConfigContents{},
		"account add":          client.NewAccount{},
		"account rotate":       client.Credentials{},
		"gate set":             client.NewGate{},
		"alert-channel add":    client.NewNotifier{},
		"alert-channel update": client.NotifierUpdate{},
		"rule create":          client.NewRule{},
		"server install":       client.InstallOptions{},
	} {
		cmd, _, err := root.Find(strings.Fields(command))
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range field.Of(request) {
			isArgument := f.Flag() == "" && strings.Contains(cmd.Use, strings.ToUpper(f.Name))
			if flag := cmd.LocalFlags().Lookup(f.Flag()); !isArgument && (flag == nil || flag.Usage == "") {
				t.Errorf("%s has neither an argument nor a flag with help for %s", command, f.Name)
			}
		}
	}
}

func TestFlagsChangeOnlyTheirFields(t *testing.T) {
	t.Parallel()
	for arg, want := range map[string]string{
		"--quiet=":            `{"quiet":[]}`,
		"--quiet=a,b":         `{"quiet":["a","b"]}`,
		"--time-zone=":        `{"timeZone":""}`,
		"--urgent-only=false": `{"urgentOnly":false}`,
	} {
		cmd := (&program{}).notifierUpdate()
		if err := cmd.ParseFlags([]string{arg}); err != nil {
			t.Fatal(err)
		}
		if got, err := json.Marshal(requestFromFlags[client.NotifierUpdate](cmd)); err != nil || string(got) != want {
			t.Errorf("%s: got %s, %v, want %s", arg, got, err, want)
		}
	}
}
