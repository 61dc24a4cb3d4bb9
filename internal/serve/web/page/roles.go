package page

import (
	"context"
	"maps"
	"net/url"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
)

// RoleForm describes the inputs that RoleFields renders: a role, its clusters, and the right to read secrets. ReadRoles reads them back.
type RoleForm struct {
	Form     string
	Clusters map[string]string // from Store.ClusterNames
	NoRole   string            // the name of a first option without a role; "" requires a role
}

// roleField offers the roles that the caller has in some cluster.
func (f RoleForm) roleField(ctx context.Context) Field {
	input := Field{
		Form: f.Form, Name: "role", Label: "Role",
		Hint: "Readers view. Operators also run routine operations, such as reboots. Administrators can change everything.",
	}
	if f.NoRole != "" {
		input.Options = []Option{{Value: "", Name: f.NoRole}}
	}
	for _, role := range rights.Roles() {
		if f.mayGive(ctx, rights.Level{Role: role}) {
			input.Options = append(input.Options, Option{Value: string(role), Name: fleet.Capitalize(string(role))})
		}
	}
	return input
}

// mayGive reports whether the caller has the level in some cluster.
func (f RoleForm) mayGive(ctx context.Context, level rights.Level) bool {
	ids := slices.AppendSeq([]string{rights.Everywhere}, maps.Keys(f.Clusters))
	return slices.ContainsFunc(ids, func(id string) bool { return rights.May(ctx, level, id) })
}

func (f RoleForm) mayGiveSecrets(ctx context.Context) bool {
	return f.mayGive(ctx, rights.Level{Role: rights.Reader, Secrets: true})
}

func (f RoleForm) clusterNames() []string { return slices.Sorted(maps.Values(f.Clusters)) }

// isTicked reports whether the rejected form had the cluster.
func (f RoleForm) isTicked(ctx context.Context, cluster string) bool {
	sent, _ := ctx.Value(FormInputKey{}).(url.Values)
	return sent.Get("form") == f.Form && slices.Contains(sent["cluster"], cluster)
}

// ReadRoles returns the bindings in the inputs of RoleFields, or nil if no role was chosen.
func ReadRoles(form url.Values) ([]client.RoleBinding, error) {
	role, clusters, secrets := form.Get("role"), form["cluster"], form.Get("secrets") == "true"
	switch {
	case slices.Contains(clusters, ""):
		return nil, fleet.Errorf(fleet.Invalid, "a cluster name is empty")
	case role != "":
		return client.BindRole(role, secrets, clusters...), nil
	case secrets || len(clusters) > 0:
		return nil, AtField("role", fleet.Errorf(fleet.Invalid, "access to clusters or secrets requires a role").WithHint("choose one"))
	}
	return nil, nil
}
