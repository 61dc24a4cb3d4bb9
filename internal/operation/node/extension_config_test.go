package node_test

import (
	"testing"
	"testing/synctest"

	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/verb"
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
		wantRefusal("only in the settings", "Apply them first: talos-manager cluster apply prod")

		l.WaitSuccess(t, l.Start(t, verb.Apply, node, `{"mode": "staged", "yes": true}`).ID)
		l.WantLog(t, l.WaitSuccess(t, l.Start(t, verb.InstallServerExtension, node, options).ID), "agent.")
	})
}
