package client

import (
	"context"
	"net/http"
	"time"
)

// Trial is a machine config that a node runs temporarily. The node reverts it unless it is confirmed.
type Trial struct {
	Until time.Time `json:"until"`
	Patch string    `json:"patch,omitempty" doc:"the patch applied in try mode; saved if the node keeps it"`
	Layer string    `json:"layer,omitempty" doc:"the layer that it is saved to, such as cluster/prod"`
}

// ConfigEdit is the request for EditMachineConfig: a machine config before and after editing.
type ConfigEdit struct {
	From   string `json:"from" minLength:"1" doc:"the original machine config, without secrets"`
	To     string `json:"to" minLength:"1" doc:"the edited machine config; [secret] keeps a secret unchanged"`
	Why    string `json:"why,omitempty" doc:"reason to record in the history"`
	DryRun bool   `json:"dryRun,omitempty" doc:"only return the resulting patches"`
	// NextInstall has the same meaning as in LayerSave.
	NextInstall bool `json:"nextInstall,omitempty" doc:"save a change that would break the running node for its next install; it keeps its config"`
}

// EditMachineConfig saves edits of a server's machine config as patches in the server's layer. It returns the patches, or none
// if nothing differs. A running node keeps its config until the new one is applied.
func (c *Client) EditMachineConfig(ctx context.Context, server string, e ConfigEdit) (List[Patch], error) {
	return call[List[Patch]](ctx, c, http.MethodPost, apiPath("/servers/%s/machine-config", server), nil, e)
}

// EditPreview is the request for PreviewEdit.
type EditPreview struct {
	Edit    ConfigEdit     `json:"edit"`
	Options map[string]any `json:"options,omitempty" doc:"options of the apply, as for POST /servers/{ref}/apply"`
}

// PreviewEdit returns what the operation server.apply would do to a node after EditMachineConfig. It saves and starts nothing.
func (c *Client) PreviewEdit(ctx context.Context, server string, e EditPreview) (OperationPreview, error) {
	return call[OperationPreview](ctx, c, http.MethodPost, apiPath("/servers/%s/machine-config/preview", server), nil, e)
}
