package operation

import (
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

// FinishRotationCommand returns the command that completes an interrupted CA rotation.
func FinishRotationCommand(cluster fleet.Cluster, unfinished []fleet.API) fleet.Remedy {
	options := verb.RotateCAOptions{}
	if len(unfinished) == 1 {
		options.API = string(unfinished[0])
	}
	return fleet.Command(verb.RotateCA.Command(), cluster.Name, verb.RotateCA.FormatArgs(options)...)
}
