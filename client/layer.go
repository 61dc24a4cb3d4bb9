package client

import (
	"context"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// Scopes of layers, in the order in which they are applied. Later ones win.
const (
	ScopeCluster = "cluster" // every server of a cluster
	ScopeRole    = "role"    // the control planes or the workers of a cluster
	ScopeConfig  = "config"  // every server that uses a config
	ScopeServer  = "server"  // one server
)

// LayerRef names a layer of patches.
type LayerRef struct {
	Scope string `json:"scope" path:"scope" enum:"cluster,role,config,server"`
	Owner string `json:"owner" path:"owner" doc:"cluster, config or server, by name or id"`
	Role  string `json:"role,omitempty" query:"role" enum:"controlplane,worker" doc:"only for the scope role"`
}

// Place is the location of an error in a patch.
type Place struct {
	Layer   *LayerRef `json:"layer,omitempty" doc:"layer of the patch; absent if each of several servers has its own copy"`
	Patch   string    `json:"patch"`
	Line    int       `json:"line,omitempty" doc:"1-based; absent if the error concerns the whole patch"`
	Column  int       `json:"column,omitempty" doc:"1-based"`
	Path    string    `json:"path,omitempty" doc:"the field, such as machine.network.hostname"`
	Message string    `json:"message" doc:"the error at this location"`
}

// ParseLayer parses a layer name as the CLI writes it: config/base, cluster/prod, role/prod/worker or server/db-1.
func ParseLayer(name string) (LayerRef, error) {
	parts := strings.Split(name, "/")
	switch {
	case len(parts) == 2 && (parts[0] == ScopeCluster || parts[0] == ScopeConfig || parts[0] == ScopeServer) && parts[1] != "":
		return LayerRef{Scope: parts[0], Owner: parts[1]}, nil
	case len(parts) == 3 && parts[0] == ScopeRole && parts[1] != "":
		return LayerRef{Scope: ScopeRole, Owner: parts[1], Role: NormalizeRole(parts[2])}, nil
	}
	return LayerRef{}, &Error{
		Kind: Invalid, Message: "invalid layer " + name,
		Hint: "use config/NAME, cluster/NAME, role/CLUSTER/controlplane, role/CLUSTER/worker or server/NAME",
	}
}

// NormalizeRole returns ControlPlane for "control-plane", as Kubernetes spells it. It returns any other role unchanged.
func NormalizeRole(role string) string {
	if role == "control-plane" {
		return ControlPlane
	}
	return role
}

// String returns the layer name in the form that ParseLayer accepts.
func (l LayerRef) String() string {
	if l.Scope == ScopeRole {
		return l.Scope + "/" + l.Owner + "/" + l.Role
	}
	return l.Scope + "/" + l.Owner
}

// Layer holds the patches and variables of one scope. Each save creates a revision.
type Layer struct {
	Scope    string           `json:"scope" enum:"cluster,role,config,server"`
	Owner    Ref              `json:"owner" doc:"cluster, config or server"`
	Role     string           `json:"role,omitempty" doc:"only for the scope role"`
	Revision string           `json:"revision,omitempty" doc:"sha256 of the contents, hex; absent: never saved"`
	Base     string           `json:"base" doc:"the base to send with your next save: the revision, or none if it was never saved"`
	SavedAt  *time.Time       `json:"savedAt,omitempty"`
	Draft    *LayerDraft      `json:"draft,omitempty" doc:"unpublished draft; it has no effect"`
	Hidden   bool             `json:"hidden,omitempty" doc:"secrets are redacted"`
	NotOn    []Ref            `json:"notOn,omitempty" doc:"nodes of this layer that do not run the saved machine config yet; use server apply"`
	Upgrades []PendingUpgrade `json:"upgrades,omitempty" doc:"upgrades that nodes of this layer need to run their configured images"`
	Warnings []BrokenServers  `json:"warnings,omitempty" doc:"warnings about the machine configs that use this layer"`
	ConfigContents
}

// LayerDraft is a saved revision that is not in effect yet.
type LayerDraft struct {
	Revision string `json:"revision" doc:"sha256 of the contents, hex"`
	Base     string `json:"base,omitempty" doc:"the revision that was in effect when it was saved"`
	Hidden   bool   `json:"hidden,omitempty" doc:"secrets are redacted"`
	ConfigContents
}

// LayerSave holds the options for saving a change to a layer.
type LayerSave struct {
	Why       string `json:"why,omitempty" flag:"reason" doc:"reason to record in the history"`
	Base      string `json:"base,omitempty" doc:"revision that the change is based on; a conflict if it is outdated; none: never saved; absent: not checked"`
	Draft     bool   `json:"draft,omitempty" doc:"save as a draft, which may be invalid"`
	Modernise bool   `json:"modernise,omitempty" flag:"migrate" doc:"migrate the submitted patches to the Talos version they are used with; parts that belong in the schematic are kept as a comment"`
	// NextInstall allows a change that running nodes would not survive, such as disk encryption.
	NextInstall bool `json:"nextInstall,omitempty" doc:"save a change that would break running nodes for their next install; they keep their configs"`
}

// LayerUpdate replaces the contents of a layer. Only configs can set InstallImage, KubernetesVersion and KubeSpan.
type LayerUpdate struct {
	LayerSave
	ConfigContents
}

// NewPatch is the request for AddPatch.
type NewPatch struct {
	LayerSave
	Patch Patch `json:"patch"`
	Place *int  `json:"place,omitempty" minimum:"0" doc:"position to insert it at; 0 is applied first; absent: at the end"`
}

// PatchChange is a partial update of a patch. Nil fields stay unchanged. Place cannot be combined with other changes.
type PatchChange struct {
	LayerSave
	Name         *string `json:"name,omitempty"`
	Text         *string `json:"text,omitempty"`
	Role         *string `json:"role,omitempty" doc:"\"\" for all"`
	Architecture *string `json:"architecture,omitempty" doc:"\"\" for all"`
	Provider     *string `json:"provider,omitempty" doc:"\"\" for all"`
	Off          *bool   `json:"off,omitempty"`
	Place        *int    `json:"place,omitempty" minimum:"0" doc:"new position; 0 is applied first"`
}

// VariableChange is the request for SetVariable.
type VariableChange struct {
	LayerSave
	Value string `json:"value"`
}

// LayerRevert is the request for RevertLayer.
type LayerRevert struct {
	LayerSave
	Revision string `json:"revision" doc:"revision hash or hash prefix"`
}

// LayerRevision is an entry in a layer's history.
type LayerRevision struct {
	Revision string    `json:"revision" doc:"sha256 of the contents, hex"`
	Verb     string    `json:"verb" doc:"save, draft, publish, discard or revert"`
	Actor    string    `json:"actor"`
	Why      string    `json:"why,omitempty"`
	At       time.Time `json:"at"`
}

// LayerContentsAt holds the contents of one revision.
type LayerContentsAt struct {
	Revision string `json:"revision" doc:"full hash; empty: never saved"`
	Hidden   bool   `json:"hidden,omitempty" doc:"secrets are redacted"`
	ConfigContents
}

// LayerDiff is the difference between two revisions, with secrets redacted.
type LayerDiff struct {
	From    string      `json:"from"`
	To      string      `json:"to"`
	Patches []PatchDiff `json:"patches" nullable:"false"`
	Fields  []FieldDiff `json:"fields" nullable:"false" doc:"variables and, for configs, the installer image, Kubernetes version and KubeSpan"`
}

// PatchDiff is the difference in one patch.
type PatchDiff struct {
	Name  string     `json:"name"`
	Op    string     `json:"op" doc:"added, removed, changed or moved"`
	From  string     `json:"from,omitempty" doc:"its earlier position and restrictions; absent: it did not exist"`
	To    string     `json:"to,omitempty"`
	Lines []LineDiff `json:"lines,omitempty" doc:"full text, including unchanged lines"`
}

// LineDiff is an added, removed or unchanged line.
type LineDiff struct {
	Op   string `json:"op,omitempty" doc:"added or removed; absent if unchanged"`
	Text string `json:"text"`
}

// FieldDiff is a changed value. An empty string means unset.
type FieldDiff struct {
	Name string `json:"name"`
	Old  string `json:"old"`
	New  string `json:"new"`
}

// PatchBlame shows for each line of a patch which save wrote it.
type PatchBlame struct {
	Patch string      `json:"patch"`
	Lines []BlameLine `json:"lines" nullable:"false"`
}

// BlameLine is a line of a patch, without secrets, and the save that wrote it.
type BlameLine struct {
	Text     string    `json:"text"`
	Revision string    `json:"revision"`
	Actor    string    `json:"actor"`
	At       time.Time `json:"at"`
	Why      string    `json:"why,omitempty"`
}

// Layer returns a layer and its draft, with secrets redacted.
func (c *Client) Layer(ctx context.Context, l LayerRef) (Layer, error) {
	return callLayer[Layer](ctx, c, http.MethodGet, l, "", nil, nil)
}

// LayerWithSecrets is like Layer, but includes the secrets, so that the texts can be edited. Showing secrets is recorded in the audit log.
func (c *Client) LayerWithSecrets(ctx context.Context, l LayerRef) (Layer, error) {
	return callLayer[Layer](ctx, c, http.MethodGet, l, "", url.Values{"secrets": {"true"}}, nil)
}

// UpdateLayer replaces a layer's contents. Unless it saves a draft, it fails if the change would break a server.
func (c *Client) UpdateLayer(ctx context.Context, l LayerRef, u LayerUpdate) (Layer, error) {
	return callLayer[Layer](ctx, c, http.MethodPut, l, "", nil, u)
}

// AddPatch adds a patch to a layer.
func (c *Client) AddPatch(ctx context.Context, l LayerRef, n NewPatch) (Layer, error) {
	return callLayer[Layer](ctx, c, http.MethodPost, l, "/patches", nil, n)
}

// ChangePatch changes, moves, enables or disables a patch of a layer.
func (c *Client) ChangePatch(ctx context.Context, l LayerRef, name string, change PatchChange) (Layer, error) {
	return callLayer[Layer](ctx, c, http.MethodPatch, l, "/patches/"+url.PathEscape(name), nil, change)
}

// RemovePatch removes a patch of a layer.
func (c *Client) RemovePatch(ctx context.Context, l LayerRef, name string, opts LayerSave) (Layer, error) {
	return callLayer[Layer](ctx, c, http.MethodPost, l, "/patches/"+url.PathEscape(name)+"/remove", nil, opts)
}

// SetVariable sets a user-defined variable in a layer.
func (c *Client) SetVariable(ctx context.Context, l LayerRef, name string, change VariableChange) (Layer, error) {
	return callLayer[Layer](ctx, c, http.MethodPut, l, "/variables/"+url.PathEscape(name), nil, change)
}

// UnsetVariable removes a user-defined variable from a layer.
func (c *Client) UnsetVariable(ctx context.Context, l LayerRef, name string, opts LayerSave) (Layer, error) {
	return callLayer[Layer](ctx, c, http.MethodPost, l, "/variables/"+url.PathEscape(name)+"/remove", nil, opts)
}

// LayerRevisions returns a layer's history, newest first.
func (c *Client) LayerRevisions(ctx context.Context, l LayerRef) (List[LayerRevision], error) {
	return callLayer[List[LayerRevision]](ctx, c, http.MethodGet, l, "/revisions", nil, nil)
}

// LayerAt returns a revision of a layer. revision is a hash, a prefix of one, "current" or "draft". Showing secrets is recorded
// in the audit log.
func (c *Client) LayerAt(ctx context.Context, l LayerRef, revision string, secrets bool) (LayerContentsAt, error) {
	q := queryParams{}.addBool("secrets", secrets)
	return callLayer[LayerContentsAt](ctx, c, http.MethodGet, l, "/revisions/"+url.PathEscape(revision), url.Values(q), nil)
}

// DiffLayer compares two revisions of a layer.
func (c *Client) DiffLayer(ctx context.Context, l LayerRef, from, to string) (LayerDiff, error) {
	return callLayer[LayerDiff](ctx, c, http.MethodGet, l, "/diff", url.Values{"from": {from}, "to": {to}}, nil)
}

// BlameLayer returns the author of each line of the published patches.
func (c *Client) BlameLayer(ctx context.Context, l LayerRef) (List[PatchBlame], error) {
	return callLayer[List[PatchBlame]](ctx, c, http.MethodGet, l, "/blame", nil, nil)
}

// RevertLayer restores an old revision, as a new save.
func (c *Client) RevertLayer(ctx context.Context, l LayerRef, r LayerRevert) (Layer, error) {
	return callLayer[Layer](ctx, c, http.MethodPost, l, "/revert", nil, r)
}

// PublishLayer puts a layer's draft into effect. It is validated like any other save.
func (c *Client) PublishLayer(ctx context.Context, l LayerRef, opts LayerSave) (Layer, error) {
	return callLayer[Layer](ctx, c, http.MethodPost, l, "/publish", nil, opts)
}

// DiscardLayer discards a layer's draft. The draft stays in the history.
func (c *Client) DiscardLayer(ctx context.Context, l LayerRef, opts LayerSave) (Layer, error) {
	return callLayer[Layer](ctx, c, http.MethodPost, l, "/discard", nil, opts)
}

// Draft identifies a layer's unpublished draft.
type Draft struct {
	LayerRef
	Revision string `json:"revision" doc:"sha256 of the contents, hex"`
	Stale    bool   `json:"stale,omitempty" doc:"the published revision changed since: save the draft again before you publish it"`
}

// Drafts lists the drafts of all layers.
func (c *Client) Drafts(ctx context.Context) (List[Draft], error) {
	return call[List[Draft]](ctx, c, http.MethodGet, apiPath("/drafts"), nil, nil)
}

func callLayer[T any](
	ctx context.Context, c *Client, method string, l LayerRef, subpath string, query url.Values, in any,
) (T, error) {
	if query == nil {
		query = url.Values{}
	}
	if l.Role != "" {
		query.Set("role", l.Role)
	}
	return call[T](ctx, c, method, apiPath("/layers/%s/%s", l.Scope, l.Owner)+subpath, query, in)
}
