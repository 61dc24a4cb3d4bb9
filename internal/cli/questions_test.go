package cli

import (
	"slices"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
)

func TestAWaitEndsOnlyForTheQuestionsThatItDependsOn(t *testing.T) {
	prod, test := &client.Ref{ID: "prod"}, &client.Ref{ID: "test"}
	now, paused := time.Now(), pausedPrefix+"anna has paused it"
	active := []client.Operation{
		{ID: "grandchild", Parent: "child", State: client.Asking},
		{ID: "child", Parent: "upgrade", State: client.Running},
		{ID: "upgrade", State: client.Waiting},
		{ID: "reboot", State: client.Waiting, WaitingFor: "its turn: operation grandchild (drain) goes first"},
		{ID: "bootstrap", Kind: "cluster.bootstrap", Cluster: prod, State: client.Asking},
		{ID: "install-1", Kind: "server.install", Cluster: prod, State: client.Waiting},
		{ID: "install-2", Kind: "server.install", Cluster: test, State: client.Waiting},
		{ID: "held", State: client.Waiting, WaitingFor: paused, UpdatedAt: now, WaitUntil: now.Add(time.Minute)},
		{ID: "woken", State: client.Waiting, WaitingFor: paused, UpdatedAt: now, WaitUntil: now},
	}
	for followed, want := range map[string][]string{
		"upgrade": {"grandchild"}, "reboot": {"grandchild"}, "install-1": {"bootstrap"}, "install-2": nil, "held": {"held"}, "woken": nil, "ended": nil,
	} {
		got := mapSlice(findBlockers(active, []string{followed}), func(o client.Operation) string { return o.ID })
		if !slices.Equal(got, want) {
			t.Errorf("%s waits for %v, want %v", followed, got, want)
		}
	}
}
