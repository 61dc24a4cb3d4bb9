package install

import (
	"fmt"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
)

func TestAnOldTalosOnTheDiskGetsNoRulesThatHangItsBoot(t *testing.T) {
	const rule = "---\n{apiVersion: v1alpha1, kind: NetworkRuleConfig, name: talos-manager-%d, portSelector: {protocol: tcp, ports: [80]}, ingress: [{subnet: 0.0.0.0/0}]}\n"
	rendered := patches.ServerConfig{Input: machineconfig.Input{TalosVersion: "v1.13.9"}}
	for count := 1; count <= 9; count++ {
		rendered.YAML = fmt.Appendf(rendered.YAML, rule, count)
		if err := checkUpgradable(fleet.Server{}, rendered, "v1.13.8"); (err != nil) != (count > 8) {
			t.Errorf("%d rules: %v", count, err)
		}
	}
}
