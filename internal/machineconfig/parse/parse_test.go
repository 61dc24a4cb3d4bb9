package parse

import (
	"crypto/sha256"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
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

func TestNodesShareTheirDecodedFirewallRules(t *testing.T) {
	const (
		head = "version: v1alpha1\nmachine: {type: worker}"
		rule = ruleDocumentStart + "name: a\nportSelector: {protocol: tcp, ports: [80]}"
	)
	c, err := Config([]byte(head + rule))
	if err != nil || len(c.Documents()) != 2 {
		t.Fatal(c, err)
	}
	if _, ok := recent.Get(sha256.Sum256([]byte(rule[1:]))); !ok {
		t.Error("the next node's rules would be decoded again")
	}
	for _, text := range []string{head + rule + rule, head + rule + "\n---\n" + head, head + rule + "\ningress: ["} {
		_, want := configloader.NewFromBytes([]byte(text))
		if _, err := Config([]byte(text)); err == nil || err.Error() != want.Error() {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}
