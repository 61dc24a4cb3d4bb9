package records

import (
	"context"
	"strconv"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// ClusterOptions returns the options of a select field, after first. ConfigOptions and SchematicOptions do the same.
func (s *Site) ClusterOptions(ctx context.Context, first ...page.Option) ([]page.Option, error) {
	all, err := s.Store.Clusters(ctx)
	return page.BuildOptions(first, all, func(c fleet.Cluster) page.Option { return page.Option{Value: c.ID, Name: c.Name} }), err
}

func (s *Site) ConfigOptions(ctx context.Context, first ...page.Option) ([]page.Option, error) {
	all, err := s.Store.Configs(ctx)
	return page.BuildOptions(first, all, func(c fleet.Config) page.Option { return page.Option{Value: c.ID, Name: c.Name} }), err
}

func (s *Site) SchematicOptions(ctx context.Context, first ...page.Option) ([]page.Option, error) {
	all, err := s.Store.Schematics(ctx)
	return page.BuildOptions(first, all, func(c fleet.Schematic) page.Option { return page.Option{Value: c.ID, Name: c.Name} }), err
}

// DiskByRule is the form value for an install disk that a rule selects.
const DiskByRule = "rule"

func DiskPolicyOptions() []page.Option {
	return []page.Option{
		{Value: string(fleet.CleanOnly), Name: "Blank disks only"},
		{Value: string(fleet.WipeOurs), Name: "Blank disks and this manager’s previous installs on the same server"},
		{Value: string(fleet.WipeAll), Name: "Any data on the install disk"},
	}
}

func StateOptions() []page.Option {
	return []page.Option{
		{Value: "", Name: "Any state"},
		{Value: string(condition.Asks), Name: "Needs input"},
		{Value: string(condition.Stopped), Name: "Failed"},
		{Value: string(condition.NotReady), Name: "Not Ready"},
		{Value: string(condition.Missing), Name: "Missing"},
		{Value: string(condition.InRescue), Name: "In rescue"},
		{Value: string(condition.NotInstalled), Name: "Not installed"},
		{Value: string(condition.Unadopted), Name: "Not adopted"},
		{Value: string(condition.Busy), Name: "In progress"},
		{Value: string(condition.Joining), Name: "Joining"},
		{Value: string(condition.Ready), Name: "Ready"},
		{Value: string(condition.Free), Name: "Unassigned"},
	}
}

func RoleOptions() []page.Option {
	return []page.Option{{Value: "", Name: "Any role"}, {Value: string(fleet.ControlPlane), Name: "Control plane"}, {Value: string(fleet.Worker), Name: "Worker"}}
}

// LocationOptions returns the choices of a filter by location.
func (s *Site) LocationOptions(ctx context.Context) ([]page.Option, error) {
	all, err := s.Store.ServerLocations(ctx)
	return page.BuildOptions([]page.Option{{Name: "Any location"}}, all, func(location string) page.Option {
		return page.Option{Value: location, Name: page.FormatLocation(location)}
	}), err
}

// VSwitchOptions returns "None" and the vSwitches that an account lists, or all accounts if accountID is "". It includes the current
// one even if it is not listed any more.
func (s *Site) VSwitchOptions(ctx context.Context, accountID, currentID string) ([]page.Option, error) {
	all, err := s.Store.VSwitches(ctx, accountID)
	options := []page.Option{{Name: "None"}}
	for _, v := range all {
		if v.MissingAt.IsZero() || v.ID == currentID {
			options = append(options, page.Option{Value: v.ID, Name: VSwitchTitle(v)})
		}
	}
	return options, err
}

func VSwitchTitle(v fleet.VSwitch) string { return v.Name + ", VLAN " + strconv.Itoa(v.VLAN) }
