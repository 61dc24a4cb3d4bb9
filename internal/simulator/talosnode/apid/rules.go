package apid

import (
	"context"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/role"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// accessRule lists the roles, besides os:admin, that may call some methods. The table comes from Talos' machined
// (internal/app/machined/pkg/system/services/machined.go), and a test checks it against the recorded matrix of roles and
// methods. Package resources handles the rights per COSI type.
type accessRule struct {
	service string
	methods string // space-separated
	roles   role.Set
}

func accessRules() []accessRule {
	readRoles := role.MakeSet(role.Operator, role.Reader)
	backupRoles := role.MakeSet(role.Operator, role.Reader, role.EtcdBackup)
	operatorRoles := role.MakeSet(role.Operator)
	return []accessRule{
		{"machine.MachineService", "CPUInfo CPUFreqStats Containers DiskStats DiskUsage Dmesg Events Hostname " +
			"ImageList List LoadAvg Logs LogsContainers Memory Mounts NetworkDeviceStats Netstat Processes " +
			"ServiceList Stats SystemStat Version", readRoles},
		{"machine.MachineService", "EtcdAlarmList EtcdMemberList EtcdStatus", backupRoles},
		{"machine.MachineService", "EtcdSnapshot", role.MakeSet(role.Operator, role.EtcdBackup)},
		{"machine.MachineService", "EtcdAlarmDisarm EtcdDefragment ImagePull PacketCapture Reboot Restart " +
			"ServiceRestart ServiceStart ServiceStop Shutdown", operatorRoles},
		{"machine.MachineService", "MetaWrite MetaDelete", role.MakeSet(role.MetaWriter)},
		{"machine.ImageService", "List", readRoles},
		{"machine.ImageService", "Pull", operatorRoles},
		{"machine.ImageService", "Verify", role.MakeSet(role.Operator, role.Reader, role.ImageVerifier)},
		{"inspect.InspectService", "ControllerRuntimeDependencies", readRoles},
		{"cluster.ClusterService", "HealthCheck", readRoles},
		{"storage.StorageService", "Disks", readRoles},
		{"time.TimeService", "Time TimeCheck", readRoles},
		{"cosi.resource.State", "Get List Watch", readRoles},
	}
}

// maintenanceMethods returns the write methods that maintenance mode allows everyone.
func maintenanceMethods() []string {
	return []string{"/machine.MachineService/ApplyConfiguration", "/storage.StorageService/BlockDeviceWipe"}
}

// legacyMaintenanceMethods returns the only methods of maintenance mode before Talos 1.13, where it is a separate server.
// Source: talos internal/app/maintenance/server.go.
func legacyMaintenanceMethods() []string {
	return []string{
		"/machine.MachineService/ApplyConfiguration", "/storage.StorageService/Disks", "/storage.StorageService/BlockDeviceWipe",
		"/cosi.resource.State/Get", "/cosi.resource.State/List", "/cosi.resource.State/Watch",
	}
}

// deniedMethods returns the methods that even os:admin may not call.
func deniedMethods() []string {
	return []string{"/cosi.resource.State/Create", "/cosi.resource.State/Destroy"}
}

type authorizer struct {
	allowed            map[string]role.Set
	maintenanceAllowed []string
	denied             []string
	implemented        []string // nil: all registered methods
}

func newAuthorizer(maintenance, legacy bool) *authorizer {
	a := &authorizer{allowed: map[string]role.Set{}, denied: deniedMethods()}
	for _, r := range accessRules() {
		for m := range strings.FieldsSeq(r.methods) {
			a.allowed["/"+r.service+"/"+m] = r.roles
		}
	}
	if maintenance {
		a.maintenanceAllowed = maintenanceMethods()
		if legacy {
			a.implemented = legacyMaintenanceMethods()
		}
	}
	return a
}

// check returns an error if the caller may not call method.
func (a *authorizer) check(ctx context.Context, method string) error {
	roles := Roles(ctx)
	switch {
	case a.implemented != nil && !slices.Contains(a.implemented, method):
		return status.Error(codes.Unimplemented, "API is not implemented in maintenance mode")
	case slices.Contains(a.denied, method):
	case roles.Includes(role.Admin), roles.IncludesAny(a.allowed[method]), slices.Contains(a.maintenanceAllowed, method):
		return nil
	}
	return status.Error(codes.PermissionDenied, "not authorized")
}
