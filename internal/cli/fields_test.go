package cli

import (
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
)

func TestEveryFieldHasAFlag(t *testing.T) {
	t.Parallel()
	root := (&program{}).root()
	for command, request := range map[string]any{
		"cluster create": client.NewCluster{},
		"cluster update": client.ClusterChange{},
		"cluster policy": client.Policy{},
		"server add":     client.NewServer{},
		"server assign":  client.AssignmentChange{},
		"config create":  client.ConfigContents{},
		"config update":  client.ConfigContents{},
		"account add":    client.NewAccount{},
		"account rotate": client.Credentials{},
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
