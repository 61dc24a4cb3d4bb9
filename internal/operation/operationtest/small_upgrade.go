package operationtest

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strings"
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/extensions"
	"github.com/siderolabs/talos/pkg/machinery/meta"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// nodeVersions holds the two Talos versions on a node's disk. The cluster's Mu guards it.
type nodeVersions struct {
	Talos           string                     // running version
	OtherTalos      string                     // the other version on the disk, or ""
	bootOther       bool                       // the next boot uses OtherTalos
	otherFails      bool                       // OtherTalos does not start, so the node falls back
	OnTrial         bool                       // falls back on failure, until it has been Ready once
	Installing      bool                       // an installer is running
	installedInBoot string                     // ID of the boot in which an installer wrote to the disk
	Stopping        bool                       // a reboot or shutdown was requested
	schematics      map[string]string          // schematic ID by Talos version
	own, otherOwn   []string                   // IDs of the own extensions of Talos and OtherTalos
	imported        map[string]world.ImageSpec // by name
}

// extensions returns the extension statuses of the running Talos: its schematic and its own extensions.
func (v *nodeVersions) extensions() (all []resource.Resource) {
	if id := v.schematics[v.Talos]; id != "" {
		e := runtime.NewExtensionStatus(runtime.NamespaceName, "0")
		e.TypedSpec().Metadata = extensions.Metadata{Name: "schematic", Version: id}
		all = append(all, e)
	}
	for _, id := range v.own {
		all = append(all, runtime.NewExtensionStatus(runtime.NamespaceName, id))
	}
	return all
}

// selectBootVersion chooses the Talos for a new boot.
func (v *nodeVersions) selectBootVersion() {
	v.Installing, v.Stopping = false, false
	if v.bootOther && !v.otherFails {
		v.Talos, v.OtherTalos, v.OnTrial = v.OtherTalos, v.Talos, true
		v.own, v.otherOwn = v.otherOwn, v.own
	}
	v.bootOther, v.otherFails = false, false
}

// lifecycleService installs another Talos beside the running one. At random it fails, or installs a Talos that does not boot.
type lifecycleService struct {
	machine.UnimplementedLifecycleServiceServer
	n *SmallNode
}

func (svc *lifecycleService) Upgrade(in *machine.LifecycleServiceUpgradeRequest, out grpc.ServerStreamingServer[machine.LifecycleServiceUpgradeResponse]) error {
	n, c, image := svc.n, svc.n.c, in.GetSource().GetImageName()
	c.Mu.Lock()
	boot, busy := n.BootID, n.Installing
	if image != "" && !busy {
		if n.installedInBoot == boot {
			c.Violations = append(c.Violations, "a second installer writes over the Talos that runs on "+n.Name)
		}
		n.Installing, n.installedInBoot = true, boot
	}
	c.Mu.Unlock()
	switch {
	case busy:
		return status.Error(codes.FailedPrecondition, "another installation/upgrade is already in progress")
	case image == "":
		return status.Error(codes.InvalidArgument, "installer image name is required")
	}

	c.World.Sleep(c.World.Context(), 10*time.Second) // continues even if the caller disconnects
	code := int32(0)
	c.Mu.Lock()
	if n.BootID == boot {
		n.Installing = false
		switch roll := c.FaultRand.IntN(8); {
		case roll == 0 && !c.InstallersSucceed:
			code, n.installedInBoot = 2, "" // the installer refuses and writes nothing
		case roll == 1 && !c.InstallersSucceed:
			code = 7
		default:
			schematicID, version, _ := strings.Cut(image[strings.LastIndex(image, "/")+1:], ":")
			system, isImported := n.imported[image]
			if isImported {
				schematicID, version = system.Schematic, system.Version
			}
			n.otherOwn = nil
			for _, e := range system.OwnExtensions {
				n.otherOwn = append(n.otherOwn, strings.TrimSuffix(e.Layer.Image, ".sqsh"))
			}
			n.OtherTalos, n.bootOther, n.otherFails = version, true, c.FaultRand.IntN(5) == 0 && !c.InstallersSucceed
			if len(schematicID) == sha256.Size*2 {
				n.schematics = map[string]string{version: schematicID}
			}
		}
	}
	c.Mu.Unlock()
	return out.Send(&machine.LifecycleServiceUpgradeResponse{Progress: &machine.LifecycleServiceInstallProgress{
		Response: &machine.LifecycleServiceInstallProgress_ExitCode{ExitCode: code},
	}})
}

// Rollback reboots into the other system, or cancels a pending switch to it.
func (svc *machineService) Rollback(context.Context, *machine.RollbackRequest) (*machine.RollbackResponse, error) {
	n := svc.n
	n.c.Mu.Lock()
	hasOther := n.OtherTalos != ""
	if hasOther {
		n.bootOther, n.otherFails = !n.bootOther, false
	}
	n.c.Mu.Unlock()
	if !hasOther {
		return nil, fmt.Errorf("previous UKI not found")
	}
	n.requestHalt(world.Reboot)
	return &machine.RollbackResponse{Messages: []*machine.Rollback{{}}}, nil
}

// machineStatus returns the node's stage: running, or rebooting once a halt was requested.
func (n *SmallNode) machineStatus() *runtime.MachineStatus {
	s := runtime.NewMachineStatus()
	s.TypedSpec().Stage = runtime.MachineStageRunning
	if n.Stopping {
		s.TypedSpec().Stage = runtime.MachineStageRebooting
	}
	return s
}

// upgradeMetaKey returns the META key that lets a node fall back, or nil.
func (n *SmallNode) upgradeMetaKey(id string) *runtime.MetaKey {
	if !n.OnTrial || id != runtime.MetaKeyTagToID(meta.Upgrade) {
		return nil
	}
	k := runtime.NewMetaKey(runtime.NamespaceName, id)
	k.TypedSpec().Value = "A"
	return k
}
