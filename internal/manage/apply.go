package manage

import (
	"context"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/patches"
)

// FilesPlan describes what applying files does.
type FilesPlan struct {
	client.FleetPlan // without Configs
	MachineConfigs   patches.Plan
}

var errNoFiles = fleet.Errorf(fleet.Internal, "files are not supported yet")

// Export returns the fleet as files.
func (m *Manager) Export(context.Context, string, client.ExportRequest) (client.Export, error) {
	return client.Export{}, errNoFiles
}

// PlanFiles returns what ApplyFiles would do.
func (m *Manager) PlanFiles(context.Context, client.FleetFiles) (FilesPlan, error) {
	return FilesPlan{}, errNoFiles
}

// ApplyFiles changes the records to what the files say.
func (m *Manager) ApplyFiles(context.Context, string, client.FleetFiles) (FilesPlan, error) {
	return FilesPlan{}, errNoFiles
}
