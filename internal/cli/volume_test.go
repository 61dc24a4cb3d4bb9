package cli

import (
	"slices"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/talos-manager/talos-manager/internal/simulator"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// cmdVolume implements "volume MACHINE write|has|wipe LABEL", which writes a file to a partition, checks for it, or wipes the
// partition without the manager. "volume MACHINE busy" makes the next reset fail before it wipes anything.
func cmdVolume(ts *testscript.TestScript, neg bool, args []string) {
	machines := ts.Value("sim").(*simulator.Simulator).World.Machines()
	m := machines[slices.IndexFunc(machines, func(m *world.Machine) bool { return m.Name == args[0] })]
	if args[1] == "busy" {
		m.SetFaults(func(f *world.Faults) { f.ResetFails = 1 })
		return
	}
	label := args[2]
	i := slices.IndexFunc(m.Disks, func(d *world.Disk) bool { return world.HasPartition(d, label) })
	if i < 0 && neg && args[1] == "has" { // a reset drops the partition with its data
		return
	}
	if i < 0 {
		ts.Fatalf("%s has no partition %s", m.Name, label)
	}

	switch d := m.Disks[i]; args[1] {
	case "write":
		ts.Check(world.WriteFile(d, label, "mine", []byte("data")))
	case "has":
		data, err := world.ReadFile(d, label, "mine")
		ts.Check(err)
		if has := data != nil; has == neg {
			ts.Fatalf("the file is on %s of %s: %v", label, m.Name, has)
		}
	case "wipe":
		m.CutPower()
		ts.Check(world.WipePartition(d, label))
		m.PowerOn()
	}
}
