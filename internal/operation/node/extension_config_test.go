package node_test

import (
	"testing"
	"testing/synctest"

	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
)

func TestAnExtensionIsRefusedUntilTheNodeWouldBootWithItsServiceConfig(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const node, options = "worker-1", `{"extension": "agent", "yes": true, "pods": "leave"}`
		l := operationtest.NewWithClusterVersions(t, "v1.13.9", "v1.34.1", "control-plane-1", node)
		managetest.AddExtension(t, l.Manager, "agent", "v1.0.0", managetest.NeedsConfig(t))
		wantRefusal := func(what, hint string) {
			t.Helper()
			_, err := l.Ops.Start(t.Context(), "test", verb.InstallServerExtension.Kind, node, []byte(options))
			operationtest.WantError(t, what, err, "service ext-agent waits for an ExtensionServiceConfig named agent", hint)
		}

		wantRefusal("without the document", "recipe apply extension-service-config --layer cluster/prod --as agent-config --set service=agent")
		l.SetPatch(t, "agent-config", "apiVersion: v1alpha1\nkind: ExtensionServiceConfig\nname: agent\nenvironment: [A=1]\n")
		wantRefusal("only in the settings", "Apply it first: talos-manager cluster apply prod")

		l.WaitSuccess(t, l.Start(t, verb.Apply, node, `{"mode": "staged", "yes": true}`).ID)
		l.WantLog(t, l.WaitSuccess(t, l.Start(t, verb.InstallServerExtension, node, options).ID), "agent.")

		l.SetPatch(t, "agent-config", "machine: {}")
		_, err := l.TryStart(t, verb.Apply.Kind, node, `{"yes": true}`)
		operationtest.WantError(t, "a config that drops the document", err, "would never finish its next boot", "extension remove --server worker-1 agent")

		// Another extension that does not fit keeps the node's image, but not the setting.
		unfit := useExtension(t, l, "v1.0.0", managetest.ForTalos(t, ">= v1.14.0"))
		l.WantLog(t, l.WaitSuccess(t, l.Start(t, verb.RemoveServerExtension, node, options).ID), "is unchanged until its next upgrade, because worker-1 cannot run Talos")
		wantSettings(t, l, node, unfit)
		wantQuestionWith(t, l, verb.RemoveClusterExtension, "prod", options, "The image of worker-1 is unchanged")
	})
}
