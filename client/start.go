package client

import (
	"context"
	"net/http"
	"net/url"
	"strings"
)

// OperationPreview describes what an operation would do if it were started.
type OperationPreview struct {
	Kind     string       `json:"kind" doc:"server.reboot, …"`
	Name     string       `json:"name" doc:"name of the target server or cluster"`
	Does     []string     `json:"does" doc:"what it does, in order"`
	Takes    string       `json:"takes,omitempty" doc:"what would be lost"`
	Guards   []string     `json:"guards,omitempty" doc:"its safeguards"`
	Finds    string       `json:"finds,omitempty" doc:"the current situation, if there is nothing to confirm"`
	Question string       `json:"question,omitempty" doc:"the confirmation prompt, shown unless it is started with yes"`
	Answer   string       `json:"answer,omitempty" doc:"the answer that confirms it"`
	Approval string       `json:"approval,omitempty" doc:"set if it requires approval: who can approve"`
	Texts    []TextChange `json:"texts,omitempty" doc:"saved configuration that it changes first, without secrets"`
	Problems []Problem    `json:"problems,omitempty" doc:"why it would be rejected"`

	Unreachable []string `json:"unreachable,omitempty" doc:"nodes that a rollout would skip because they are unreachable"`
	Losses      []string `json:"losses,omitempty" doc:"claims whose data would be deleted or stranded, and workloads that could no longer run"`

	Plan *ResourcePlan `json:"plan,omitempty" doc:"set if the operation buys or deletes resources"`
}

// TextChange holds a text of the settings before and after an operation.
type TextChange struct {
	Name string `json:"name" doc:"config base, patch all"`
	Was  string `json:"was,omitempty" doc:"absent: the text did not exist"`
	Is   string `json:"is,omitempty" doc:"absent: the text is removed"`
}

// StartOperation starts an operation of a kind, such as "server.reboot", on a server or cluster. options is nil, or a struct or
// map that is encoded as JSON; /openapi.json describes the options of each kind.
func (c *Client) StartOperation(ctx context.Context, kind, ref string, options any) (Operation, error) {
	return call[Operation](ctx, c, http.MethodPost, operationPath(kind, ref), nil, options)
}

// StartPreviewed is like StartOperation for a preview that the user has confirmed. A rollout then skips only the nodes that the
// preview named as unreachable, and an operation asks again before any loss that the preview did not name.
func (c *Client) StartPreviewed(ctx context.Context, preview OperationPreview, ref string, options any) (Operation, error) {
	query := url.Values{"previewed": {"true"}, "unreachable": preview.Unreachable, "losses": preview.Losses}
	return call[Operation](ctx, c, http.MethodPost, operationPath(preview.Kind, ref), query, options)
}

// PreviewOperation returns what StartOperation would do, what would be lost, and why it would be rejected. It starts nothing.
func (c *Client) PreviewOperation(ctx context.Context, kind, ref string, options any) (OperationPreview, error) {
	return call[OperationPreview](ctx, c, http.MethodPost, operationPath(kind, ref)+"/preview", nil, options)
}

// operationPath returns the route that starts an operation, such as /servers/db-1/reboot or /clusters/prod/etcd/defragment.
func operationPath(kind, ref string) string {
	target, name, _ := strings.Cut(kind, ".")
	return apiPath("/"+target+"s/%s", ref) + "/" + strings.ReplaceAll(url.PathEscape(name), ".", "/")
}
