package client

// RoleBinding gives a role in one cluster, or everywhere.
type RoleBinding struct {
	Role    string `json:"role" doc:"reader, operator or administrator"`
	Cluster string `json:"cluster,omitempty" doc:"name of a cluster; absent: global"`
	Secrets bool   `json:"secrets,omitempty" doc:"includes permission to read secrets"`
}

// BindRole returns the bindings of one role in each of the clusters, or everywhere if there are none.
func BindRole(role string, secrets bool, clusters ...string) []RoleBinding {
	if len(clusters) == 0 {
		return []RoleBinding{{Role: role, Secrets: secrets}}
	}
	bindings := make([]RoleBinding, len(clusters))
	for i, cluster := range clusters {
		bindings[i] = RoleBinding{Role: role, Cluster: cluster, Secrets: secrets}
	}
	return bindings
}
