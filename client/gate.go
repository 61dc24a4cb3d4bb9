package client

import (
	"context"
	"net/http"
)

// Gate is a condition that must hold before a roll-out starts on its next node.
type Gate struct {
	Name       string `json:"name"`
	Check      string `json:"check" enum:"nodes,pods,etcd,object,http" doc:"type of check"`
	Kind       string `json:"kind,omitempty" doc:"kind of the objects, with the API version: apps/v1/Deployment"`
	Namespace  string `json:"namespace,omitempty"`
	Object     string `json:"object,omitempty" doc:"name of the object; absent: all objects that match the selector"`
	Selector   string `json:"selector,omitempty"`
	Expression string `json:"expression,omitempty" doc:"CEL expression that must be true for each object"`
	URL        string `json:"url,omitempty"`
	Status     int    `json:"status,omitempty" doc:"expected HTTP status"`
	For        string `json:"for" doc:"how long it must pass without interruption: 30s"`
	Within     string `json:"within" doc:"how long a rollout waits for it before prompting: 15m"`
	Says       string `json:"says" doc:"its condition as text"`
}

// NewGate is the request for SetGate.
type NewGate struct {
	Check      string `json:"check,omitempty" enum:"nodes,pods,etcd,object,http" doc:"all nodes are Ready; no more pods are unready than before; etcd has quorum and no alarms; an expression holds for objects; a URL responds. Absent: inferred from the other fields or the gate's name"`
	Kind       string `json:"kind,omitempty" doc:"kind of the objects, with the API version as in manifests: apps/v1/Deployment"`
	Namespace  string `json:"namespace,omitempty" short:"n" doc:"namespace of the objects; absent: all namespaces, or default if an object is named"`
	Object     string `json:"object,omitempty" doc:"name of the object; absent: all objects that match the selector"`
	Selector   string `json:"selector,omitempty" short:"l" doc:"label selector for the objects: app=web"`
	Expression string `json:"expression,omitempty" doc:"CEL expression that must be true for each object: object.status.readyReplicas == object.spec.replicas"`
	URL        string `json:"url,omitempty" flag:"address" doc:"http or https URL, on a public address or a node of the cluster"`
	Status     int    `json:"status,omitempty" doc:"expected HTTP status; absent: 200"`
	For        string `json:"for,omitempty" doc:"how long it must pass without interruption; absent: 30s"`
	Within     string `json:"within,omitempty" flag:"timeout" doc:"how long a rollout waits for it before prompting; absent: 15m"`
}

// GateSeen is the result of evaluating a gate.
type GateSeen struct {
	Name string `json:"name"`
	Yes  bool   `json:"yes"`
	Saw  string `json:"saw" doc:"the reason for the result"`
}

// Gates lists a cluster's gates.
func (c *Client) Gates(ctx context.Context, cluster string) (List[Gate], error) {
	return call[List[Gate]](ctx, c, http.MethodGet, apiPath("/clusters/%s/gates", cluster), nil, nil)
}

// SetGate creates a gate, or replaces the cluster's gate of the same name.
func (c *Client) SetGate(ctx context.Context, cluster, name string, g NewGate) (Gate, error) {
	return call[Gate](ctx, c, http.MethodPut, apiPath("/clusters/%s/gates/%s", cluster, name), nil, g)
}

// RemoveGate deletes a gate, so that roll-outs no longer wait for it.
func (c *Client) RemoveGate(ctx context.Context, cluster, name string) error {
	return c.exec(ctx, http.MethodDelete, apiPath("/clusters/%s/gates/%s", cluster, name), nil, nil)
}

// TestGates evaluates a cluster's gates now.
func (c *Client) TestGates(ctx context.Context, cluster string) (List[GateSeen], error) {
	return call[List[GateSeen]](ctx, c, http.MethodPost, apiPath("/clusters/%s/gates/test", cluster), nil, nil)
}
