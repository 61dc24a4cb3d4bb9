package client

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// NodeLogFilter selects log lines that the manager has received from nodes. Zero fields match everything.
type NodeLogFilter struct {
	Nodes    []string  `query:"node" doc:"filter by server name or id"`
	Services []string  `query:"service" doc:"filter by service: kubelet, kernel, ext-tailscale, …"`
	Since    time.Time `query:"since" doc:"only at or after this time"`
	Until    time.Time `query:"until" doc:"only before this time"`
	Text     string    `query:"text" doc:"only lines with this text; case-sensitive if it contains uppercase"`
	Regexp   string    `query:"regexp" doc:"only lines that match this regular expression (RE2)"`
	Level    string    `query:"level" enum:"debug,info,warn,error" doc:"only lines of this level or more severe"`
	Limit    int       `query:"limit" minimum:"0" maximum:"10000" doc:"maximum number of lines; 0: 200"`
	// After and Before are line IDs. Oldest returns the first matching lines instead of the last.
	After  string `query:"after" doc:"only lines after this id"`
	Before string `query:"before" doc:"only lines before this id"`
	Oldest bool   `query:"oldest" doc:"return the oldest matches instead of the newest"`
}

// NodeLine is a line that a node has logged.
type NodeLine struct {
	ID      string         `json:"id" doc:"for use in after and before"`
	At      time.Time      `json:"at"`
	Node    Ref            `json:"node" doc:"the server; a sender that is not a server has no id"`
	Service string         `json:"service,omitempty" doc:"kubelet, kernel, ext-tailscale, …; absent: not reported"`
	Level   string         `json:"level,omitempty" doc:"debug, info, warn, error or more severe; absent: not reported"`
	Text    string         `json:"text"`
	Fields  map[string]any `json:"fields,omitempty" doc:"other fields that the service logged"`
}

// NodeLines is the result of a log search, oldest line first.
type NodeLines struct {
	Items []NodeLine `json:"items" nullable:"false"`
	More  bool       `json:"more,omitempty" doc:"more lines match the filter"`
}

// NodeLogStatus holds the statistics of the manager's log receiver.
type NodeLogStatus struct {
	Connections int64         `json:"connections" doc:"TCP connections; a node has one for its services and one for its kernel"`
	Received    int64         `json:"received" doc:"lines received; all counters reset when the manager restarts"`
	Kept        int64         `json:"kept" doc:"lines stored"`
	Lost        int64         `json:"lost" doc:"lines that could not be stored"`
	LostWhy     string        `json:"lostWhy,omitempty"`
	Refused     int64         `json:"refused" doc:"lines from senders that are not known servers"`
	Dropped     *int64        `json:"dropped,omitempty" doc:"UDP packets that the kernel dropped; absent: unknown"`
	Bytes       int64         `json:"bytes" doc:"bytes on disk"`
	MaxBytes    int64         `json:"maxBytes"`
	Oldest      time.Time     `json:"oldest,omitzero" doc:"time of the oldest stored line"`
	Nodes       []NodeLogs    `json:"nodes" nullable:"false" doc:"nodes with stored logs"`
	Strangers   []LogStranger `json:"strangers" nullable:"false" doc:"senders whose lines are rejected"`
	Forward     *LogForward   `json:"forward,omitempty" doc:"absent: lines are not forwarded"`
}

// LogForward is the status of log forwarding.
type LogForward struct {
	To      string `json:"to" doc:"destination, without its password"`
	Sent    int64  `json:"sent" doc:"lines sent since the manager started"`
	Lost    int64  `json:"lost" doc:"lines that the destination did not receive"`
	Problem string `json:"problem,omitempty" doc:"why forwarding is failing; absent: it works"`
}

// NodeLogs summarises the stored logs of one node.
type NodeLogs struct {
	Node  Ref       `json:"node"`
	Bytes int64     `json:"bytes" doc:"bytes on disk"`
	Last  time.Time `json:"last" doc:"time of its newest line"`
}

// LogStranger is a log sender that is not a known server.
type LogStranger struct {
	Address string    `json:"address"`
	Name    string    `json:"name,omitempty" doc:"the node name that it reports"`
	Lines   int64     `json:"lines"`
	Last    time.Time `json:"last"`
}

// NodeLogNews is an update from FollowNodeLog. Exactly one field is set.
type NodeLogNews struct {
	Line   *NodeLine
	Missed int64 // number of lines dropped because the client read too slowly
	Lost   error // the connection broke; FollowNodeLog reconnects
}

func (f NodeLogFilter) query() queryParams {
	stamp := func(t time.Time) string {
		if t.IsZero() {
			return ""
		}
		return t.Format(time.RFC3339Nano)
	}
	return queryParams{}.add("node", strings.Join(f.Nodes, ",")).add("service", strings.Join(f.Services, ",")).add("since", stamp(f.Since)).add("until", stamp(f.Until)).
		add("text", f.Text).add("regexp", f.Regexp).add("level", f.Level).addInt("limit", f.Limit).add("after", f.After).add("before", f.Before).addBool("oldest", f.Oldest)
}

// NodeLog searches the logs that the manager has received from nodes.
func (c *Client) NodeLog(ctx context.Context, f NodeLogFilter) (NodeLines, error) {
	return call[NodeLines](ctx, c, http.MethodGet, apiPath("/logs"), url.Values(f.query()), nil)
}

// NodeLogStatus returns statistics of received and lost log lines.
func (c *Client) NodeLogStatus(ctx context.Context) (NodeLogStatus, error) {
	return call[NodeLogStatus](ctx, c, http.MethodGet, apiPath("/logs/status"), nil, nil)
}

// FollowNodeLog calls onUpdate for the most recent matching lines and then for each new one, until ctx is done or the server
// rejects the request. If the connection breaks, it reconnects and resumes after the last line.
func (c *Client) FollowNodeLog(ctx context.Context, f NodeLogFilter, onUpdate func(NodeLogNews)) error {
	return c.streamWithRetry(ctx, func() (events int, err error) {
		query := url.Values(f.query())
		return events, c.readEvents(ctx, apiPath("/logs/follow"), query, nil, func(e message) (done bool, err error) {
			var n NodeLogNews
			switch e.name {
			case "line":
				n.Line = &NodeLine{}
				if err = json.Unmarshal([]byte(e.data), n.Line); err == nil {
					f.After, f.Oldest = n.Line.ID, true
				}
			case "missed":
				err = json.Unmarshal([]byte(e.data), &n.Missed)
			default:
				return false, nil
			}
			if err != nil {
				return false, err
			}
			events++
			onUpdate(n)
			return false, nil
		})
	}, func(err error) { onUpdate(NodeLogNews{Lost: err}) })
}
