package parse

import (
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
)

func TestCallersDoNotShareAConfig(t *testing.T) {
	const text = "version: v1alpha1 # as written\nmachine: {type: worker, sysctls: {vm.swappiness: \"1\"}}\n"
	for call := range 3 {
		c, err := Config([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		source, err := c.Bytes()
		//lint:ignore SA1019 any map will do
		sysctls := c.Documents()[0].(*v1alpha1.Config).MachineConfig.MachineSysctls
		if err != nil || string(source) != text || sysctls["vm.swappiness"] != "1" {
			t.Fatalf("call %d: %q, %v, %v", call, source, sysctls, err)
		}
		sysctls["vm.swappiness"], source[0] = "2", 'x'

		if _, err := Config([]byte(text + "unknown: true\n")); err == nil {
			t.Fatalf("call %d: an unknown key is accepted", call)
		}
	}
}
