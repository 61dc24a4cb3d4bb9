package client

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// NodeInside holds live details of a node. Parts that were not requested are empty.
type NodeInside struct {
	Node         Ref               `json:"node"`
	Services     []NodeService     `json:"services,omitempty"`
	Load         *NodeLoad         `json:"load,omitempty"`
	Memory       *NodeMemory       `json:"memory,omitempty"`
	Processes    []NodeProcess     `json:"processes,omitempty" doc:"busiest first"`
	Disks        []NodeDisk        `json:"disks,omitempty"`
	Volumes      []NodeVolume      `json:"volumes,omitempty"`
	Links        []NodeLink        `json:"links,omitempty"`
	Peers        []NodePeer        `json:"peers,omitempty" doc:"KubeSpan peers"`
	Containers   []NodeContainer   `json:"containers,omitempty"`
	Extensions   []NodeExtension   `json:"extensions,omitempty"`
	Modules      []string          `json:"modules,omitempty" doc:"kernel modules"`
	Arguments    []string          `json:"arguments,omitempty" doc:"kernel arguments"`
	Events       []NodeEvent       `json:"events,omitempty"`
	Certificates []NodeCertificate `json:"certificates,omitempty"`
}

// NodeService is a service of Talos.
type NodeService struct {
	ID        string    `json:"id"`
	State     string    `json:"state" doc:"Running, Preparing, …"`
	Health    string    `json:"health,omitempty" enum:"ok,fails" doc:"absent: the service has no health check"`
	Since     time.Time `json:"since,omitzero"`
	Message   string    `json:"message,omitempty"`
	Extension bool      `json:"extension,omitempty"`
	Can       []string  `json:"can,omitempty" doc:"actions that Talos allows: start, stop, restart"`
}

// NodeLoad is a node's CPU load.
type NodeLoad struct {
	Booted  time.Time  `json:"booted"`
	Cores   int        `json:"cores"`
	Busy    float64    `json:"busy" doc:"current usage, in percent of all CPUs"`
	Average [3]float64 `json:"average" doc:"load average over 1, 5 and 15 minutes"`
}

// NodeMemory is a node's memory use, in bytes.
type NodeMemory struct {
	Total     uint64 `json:"total"`
	Available uint64 `json:"available"`
	Free      uint64 `json:"free"`
	Cached    uint64 `json:"cached"`
	Buffers   uint64 `json:"buffers"`
}

// NodeProcess is a process on a node.
type NodeProcess struct {
	PID       int32   `json:"pid"`
	Parent    int32   `json:"parent"`
	State     string  `json:"state"`
	Threads   int32   `json:"threads"`
	Busy      float64 `json:"busy" doc:"current usage, in percent of one CPU"`
	Seconds   float64 `json:"seconds" doc:"CPU time since it started"`
	Memory    uint64  `json:"memory" doc:"resident, in bytes"`
	Command   string  `json:"command"`
	Arguments string  `json:"arguments,omitempty"`
}

// NodeDisk is a disk of a node.
type NodeDisk struct {
	Name       string `json:"name"`
	Model      string `json:"model,omitempty"`
	Serial     string `json:"serial,omitempty"`
	Transport  string `json:"transport,omitempty"`
	Size       uint64 `json:"size"`
	Rotational bool   `json:"rotational,omitempty"`
	System     bool   `json:"system,omitempty" doc:"Talos is installed on it"`
}

// NodeVolume is a volume that Talos manages on a disk.
type NodeVolume struct {
	Name       string `json:"name"`
	At         string `json:"at"`
	Mounted    string `json:"mounted,omitempty"`
	Filesystem string `json:"filesystem,omitempty"`
	Size       uint64 `json:"size"`
	Used       uint64 `json:"used,omitempty" doc:"bytes; absent if it is not mounted"`
	Encrypted  bool   `json:"encrypted,omitempty"`
	Phase      string `json:"phase"`
	Problem    string `json:"problem,omitempty"`
}

// NodeLink is a physical or virtual network interface.
type NodeLink struct {
	Name      string   `json:"name"`
	Kind      string   `json:"kind,omitempty"`
	MAC       string   `json:"mac,omitempty"`
	Up        bool     `json:"up"`
	Megabits  int      `json:"megabits,omitempty" doc:"link speed in Mbit/s; absent if unknown"`
	MTU       uint32   `json:"mtu"`
	Addresses []string `json:"addresses,omitempty"`
}

// NodePeer is a KubeSpan peer.
type NodePeer struct {
	Name      string    `json:"name"`
	Endpoint  string    `json:"endpoint"`
	State     string    `json:"state"`
	Received  int64     `json:"received"`
	Sent      int64     `json:"sent"`
	Handshake time.Time `json:"handshake,omitzero"`
}

// NodeContainer is a container on a node.
type NodeContainer struct {
	ID     string `json:"id" doc:"also the name of its log"`
	Name   string `json:"name"`
	Pod    string `json:"pod,omitempty"`
	Image  string `json:"image"`
	State  string `json:"state"`
	PID    uint32 `json:"pid,omitempty"`
	System bool   `json:"system,omitempty" doc:"it is a Talos service, not part of a pod"`
}

// NodeExtension is a system extension.
type NodeExtension struct {
	Name        string `json:"name"`
	Version     string `json:"version,omitempty"`
	Author      string `json:"author,omitempty"`
	Description string `json:"description,omitempty"`
}

// NodeEvent is a Talos event on a node.
type NodeEvent struct {
	ID   string `json:"id"`
	Kind string `json:"kind"`
	Text string `json:"text"`
}

// NodeCertificate is a certificate that a node presents.
type NodeCertificate struct {
	Of    string    `json:"of" doc:"Talos, the Kubernetes API, the kubelet"`
	Until time.Time `json:"until"`
}

// NodeParts lists the parts that Inside can request.
var NodeParts = []string{"services", "load", "processes", "disks", "network", "containers", "system", "events", "certificates"}

// Inside fetches live details from a node. See NodeParts for the valid parts.
func (c *Client) Inside(ctx context.Context, server string, parts ...string) (NodeInside, error) {
	q := queryParams{}.add("show", strings.Join(parts, ","))
	return call[NodeInside](ctx, c, http.MethodGet, apiPath("/nodes/%s", server), url.Values(q), nil)
}

// ChangeService controls a service on a node; action is "start", "stop" or "restart". Talos allows this for the kubelet and for
// extension services.
func (c *Client) ChangeService(ctx context.Context, server, service, action string) error {
	return c.exec(ctx, http.MethodPost, apiPath("/nodes/%s/services/%s/%s", server, service, action), nil, nil)
}

// NodeFile reads a non-secret file from a node.
func (c *Client) NodeFile(ctx context.Context, server, path string) ([]byte, error) {
	q := queryParams{}.add("path", path)
	file, err := call[struct{ Text []byte }](ctx, c, http.MethodGet, apiPath("/nodes/%s/file", server), url.Values(q), nil)
	return file.Text, err
}

// Support downloads a support bundle for the nodes into w. It is a ZIP file without secrets.
func (c *Client) Support(ctx context.Context, servers []string, w io.Writer) error {
	resp, err := c.send(ctx, http.MethodGet, apiPath("/support"), url.Values(queryParams{}.add("node", strings.Join(servers, ","))), nil, http.Header{"Accept": {"application/zip"}})
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if _, err := io.Copy(w, resp.Body); err != nil {
		return c.transportError(ctx, err)
	}
	return nil
}

// NodeLogOptions select lines from one log of a node.
type NodeLogOptions struct {
	Source string // "kernel", "events", a service or a container ID
	Last   int    // number of lines; 0 means 100, -1 means all
	Follow bool   // keep streaming new lines
}

// NodeLines streams a log directly from a node and calls onLine for each line. It returns when the log ends, ctx is done or the
// node becomes unreachable.
func (c *Client) NodeLines(ctx context.Context, server string, o NodeLogOptions, onLine func(line string)) error {
	query := url.Values(queryParams{}.add("source", o.Source).addInt("last", o.Last).addBool("follow", o.Follow))
	var streamErr error
	err := c.readEvents(ctx, apiPath("/nodes/%s/log", server), query, nil, func(m message) (done bool, err error) {
		switch m.name {
		case "line":
			var line string
			if err := json.Unmarshal([]byte(m.data), &line); err != nil {
				return false, err
			}
			onLine(line)
		case "end":
			var body ErrorBody
			if err := json.Unmarshal([]byte(m.data), &body); err != nil {
				return false, err
			}
			if body.Error.Message != "" {
				streamErr = &body.Error
			}
			return true, nil
		}
		return false, nil
	})
	if errors.Is(err, errStreamDone) {
		return streamErr
	}
	return err
}
