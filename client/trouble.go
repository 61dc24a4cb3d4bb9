package client

import (
	"context"
	"net/http"
	"net/url"
	"time"
)

// Trouble is a current or past problem of a cluster or one of its nodes.
type Trouble struct {
	Check   string     `json:"check" doc:"what was checked: etcd, kubernetes, endpoint, talos, service kubelet, disk /var, certificate etcd, …"`
	Node    string     `json:"node,omitempty" doc:"absent: a cluster-wide problem"`
	Server  *Ref       `json:"server,omitempty" doc:"server of the node; absent: the node has no known server, or the problem is about the cluster"`
	Problem string     `json:"problem" doc:"description of the problem"`
	Hint    string     `json:"hint,omitempty" doc:"how to fix it"`
	Urgent  bool       `json:"urgent,omitempty" doc:"it impairs the cluster or the node"`
	Since   time.Time  `json:"since"`
	Until   *time.Time `json:"until,omitempty" doc:"absent: still open"`
}

// ClusterTroubles lists a cluster's open problems, urgent ones first, followed by resolved problems that were open at any time
// after since. A zero since omits resolved problems.
func (c *Client) ClusterTroubles(ctx context.Context, ref string, since time.Time) (List[Trouble], error) {
	q := url.Values{}
	if !since.IsZero() {
		q.Set("since", since.UTC().Format(time.RFC3339))
	}
	return call[List[Trouble]](ctx, c, http.MethodGet, apiPath("/clusters/%s/troubles", ref), q, nil)
}
