package client

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// AuditEntry is an entry of the audit log. Exports, webhooks and syslog carry the same JSON. Names are those of that time.
type AuditEntry struct {
	Seq int64     `json:"seq" doc:"sequence number, starting at 1 without gaps"`
	ID  string    `json:"id" doc:"unique, even across database restores"`
	At  time.Time `json:"at"`

	Person   string `json:"person,omitempty" doc:"user or token owner; or policy, machine or talos-manager; absent: unknown"`
	PersonID string `json:"personId,omitempty"`
	Role     string `json:"role,omitempty" doc:"role in the entry's cluster"`
	Login    string `json:"login,omitempty" doc:"password, token or single sign-on"`
	Token    string `json:"token,omitempty" doc:"name of the token"`
	Address  string `json:"address,omitempty"`
	Way      string `json:"way" doc:"source: page, api, command, kubeconfig, or manager for background work"`
	Program  string `json:"program,omitempty" doc:"the User-Agent of the request"`
	Request  string `json:"request,omitempty" doc:"request ID, shared by all its entries"`

	Action    string `json:"action" doc:"like rule.create; or the id of a route, like create-rule, if the request wrote no event"`
	Result    string `json:"result" doc:"done, refused, failed, or unknown if the manager stopped during the request"`
	Kind      string `json:"kind,omitempty" doc:"object kind: server, cluster, person, …"`
	Object    string `json:"object,omitempty"`
	ObjectID  string `json:"objectId,omitempty"`
	Cluster   string `json:"cluster,omitempty"`
	ClusterID string `json:"clusterId,omitempty"`

	Operation string            `json:"operation,omitempty" doc:"id of the operation that the entry belongs to"`
	Outcome   string            `json:"outcome,omitempty" doc:"operation outcome: requested, then succeeded, failed or cancelled"`
	Options   map[string]string `json:"options,omitempty" doc:"options of a requested operation, with secrets redacted"`

	Text    string        `json:"text"`
	Mark    string        `json:"mark,omitempty" doc:"the approver, or why there was none"`
	Changes []AuditChange `json:"changes,omitempty"`
}

// AuditChange is a field before and after a change, with secrets hidden.
type AuditChange struct {
	Field  string `json:"field"`
	Before string `json:"before,omitempty"`
	After  string `json:"after,omitempty"`
}

// AuditFilter selects entries of the audit log. Zero fields match everything.
type AuditFilter struct {
	Person  string    `query:"person" doc:"name of a user or token"`
	Action  string    `query:"action" doc:"an action such as rule.create, or a prefix such as rule."`
	Cluster string    `query:"cluster" doc:"name or id; deleted clusters included"`
	Way     string    `query:"way" enum:"page,api,command,kubeconfig,manager"`
	Result  string    `query:"result" enum:"done,refused,failed,unknown"`
	Search  string    `query:"search" maxLength:"200" doc:"part of the text, object, address, request, operation, options, mark or changes"`
	Since   time.Time `query:"since" doc:"at or after this time"`
	Until   time.Time `query:"until" doc:"before this time"`
	Before  int64     `query:"before" minimum:"0" doc:"only entries with a lower seq"`
	After   int64     `query:"after" minimum:"0" doc:"only entries with a higher seq"`
}

func (f AuditFilter) query() queryParams {
	q := queryParams{}.add("person", f.Person).add("action", f.Action).add("cluster", f.Cluster).add("way", f.Way).add("result", f.Result)
	for name, at := range map[string]time.Time{"since": f.Since, "until": f.Until} {
		if !at.IsZero() {
			q = q.add(name, at.Format(time.RFC3339Nano))
		}
	}
	return q.add("search", f.Search).addInt("before", int(f.Before)).addInt("after", int(f.After))
}

// AuditEntries lists entries of the audit log, newest first. A limit of 0 means 100.
func (c *Client) AuditEntries(ctx context.Context, f AuditFilter, limit int) (List[AuditEntry], error) {
	return call[List[AuditEntry]](ctx, c, http.MethodGet, apiPath("/audit"), url.Values(f.query().addInt("limit", limit)), nil)
}

// AuditEntry returns one entry. Its changes also have the patches and variables that differ between revisions.
func (c *Client) AuditEntry(ctx context.Context, seq int64) (AuditEntry, error) {
	return call[AuditEntry](ctx, c, http.MethodGet, apiPath("/audit/%s", strconv.FormatInt(seq, 10)), nil, nil)
}

// ExportAudit writes all matching entries to w as JSON lines, oldest first.
func (c *Client) ExportAudit(ctx context.Context, f AuditFilter, w io.Writer) error {
	return c.download(ctx, apiPath("/audit/export"), url.Values(f.query()), w)
}
