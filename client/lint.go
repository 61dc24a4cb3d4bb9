package client

import (
	"context"
	"net/http"
	"net/url"
)

// Finding is a problem at a position in a patch or machine config.
type Finding struct {
	Line     int    `json:"line"`
	Column   int    `json:"column"`
	Kind     string `json:"kind,omitempty" doc:"kind of the document; v1alpha1 for the document with machine: and cluster:"`
	Name     string `json:"name,omitempty" doc:"name of the document"`
	Path     string `json:"path,omitempty" doc:"machine.network.interfaces[0].addresses"`
	Severity string `json:"severity" doc:"error: a node of this version rejects it; warning: the node accepts it, but ignores it or will stop supporting it"`
	Problem  string `json:"problem" doc:"type of problem: too-new, gone, deprecated, unknown-field, …"`
	Message  string `json:"message"`
	Instead  string `json:"instead,omitempty" doc:"replacement for this version"`
}

// LintRequest is the request for Lint.
type LintRequest struct {
	Text              string `json:"text" doc:"patch (strategic merge or RFC 6902, YAML or JSON) or machine config; may hold ${variables}"`
	TalosVersion      string `json:"talosVersion" doc:"v1.14.1"`
	KubernetesVersion string `json:"kubernetesVersion,omitempty" doc:"v1.36.3; absent: the default of this Talos version"`
	From              string `json:"from,omitempty" doc:"report only findings that this earlier Talos version does not have"`
}

// UpgradeLint lists the problems that a cluster's patches would have with another Talos version. It contains no secrets.
type UpgradeLint struct {
	Cluster  Ref             `json:"cluster"`
	From     string          `json:"from" doc:"Talos version of the cluster"`
	To       string          `json:"to"`
	Form     string          `json:"form,omitempty" doc:"config version that stays in use, if older; upgrades do not change a running cluster's config version"`
	Patches  []PatchLint     `json:"patches" nullable:"false" doc:"patches with findings, in the order they are applied"`
	Broken   []BrokenServers `json:"broken" nullable:"false" doc:"servers whose configs could not be generated for that version with the current patches"`
	Warnings []BrokenServers `json:"warnings,omitempty" doc:"warnings about the configs of the other servers"`
}

// PatchLint holds the findings for a patch that the target version would partly reject or ignore.
type PatchLint struct {
	Layer     LayerRef         `json:"layer"`
	Patch     string           `json:"patch"`
	Servers   []string         `json:"servers" nullable:"false" doc:"names of the servers that use it"`
	Findings  []UpgradeFinding `json:"findings" nullable:"false"`
	Modernise string           `json:"modernise,omitempty" doc:"predicted migration verdict: equal, equal-on-older, differs, unproven or refused; absent: nothing to migrate"`
	Problem   string           `json:"problem,omitempty" doc:"why it cannot be migrated or verified"`
}

// UpgradeFinding is a problem that a patch has with the target version.
type UpgradeFinding struct {
	Finding
	Before bool `json:"before,omitempty" doc:"the current version has this finding too"`
}

// ModerniseRequest is the request for Modernise.
type ModerniseRequest struct {
	Text         string `json:"text" doc:"patch: strategic merge or RFC 6902, YAML or JSON; may hold ${variables}"`
	TalosVersion string `json:"talosVersion" doc:"target version, such as v1.14.1"`
	Role         string `json:"role,omitempty" enum:"controlplane,worker" doc:"role of the nodes that get the patch; absent: both"`
	All          bool   `json:"all,omitempty" doc:"also migrate fields that are deprecated but still accepted"`
}

// Rewriting is a rewritten patch with a description of the changes.
type Rewriting struct {
	Text         string          `json:"text" doc:"patch for every node of the role; empty if nothing is left"`
	ControlPlane string          `json:"controlPlane,omitempty" doc:"a separate patch for control planes only, applied after text"`
	Changed      bool            `json:"changed"`
	Changes      []FieldRewrite  `json:"changes,omitempty"`
	Notes        []RewriteNote   `json:"notes,omitempty"`
	KernelArgs   []string        `json:"kernelArgs,omitempty" doc:"removed from the patch; they belong in the schematic"`
	Extensions   []string        `json:"extensions,omitempty" doc:"removed from the patch; they belong in the schematic"`
	Verdict      string          `json:"verdict" doc:"whether nodes are proven to behave the same: equal, equal-on-older, differs, unproven or refused"`
	Against      string          `json:"against,omitempty" doc:"Talos version that the old patch was tested on, if the target version rejects it"`
	Problem      string          `json:"problem,omitempty" doc:"why equivalence could not be verified"`
	Differences  []RewriteChange `json:"differences,omitempty"`
}

// FieldRewrite is one field that was rewritten.
type FieldRewrite struct {
	Line  int      `json:"line,omitempty"`
	Path  string   `json:"path,omitempty"`
	To    []string `json:"to,omitempty" doc:"documents that replace it; absent: it was dropped"`
	Why   string   `json:"why,omitempty"`
	Since string   `json:"since,omitempty" doc:"first Talos version with the new format"`
}

// RewriteNote describes something that the rewritten patch cannot express.
type RewriteNote struct {
	Kind string `json:"kind" doc:"schematic, by-hand or hint"`
	Line int    `json:"line,omitempty"`
	Path string `json:"path,omitempty"`
	Text string `json:"text,omitempty"`
}

// RewriteChange is a difference in a node's behaviour after a rewrite. It contains no secrets.
type RewriteChange struct {
	Role string `json:"role"`
	Path string `json:"path,omitempty"`
	Old  string `json:"old,omitempty"`
	New  string `json:"new,omitempty"`
	Why  string `json:"why,omitempty"`
}

// PatchModernise is the request for ModernisePatch. A rewrite that is not proven equivalent is rejected, unless it is saved as a draft.
type PatchModernise struct {
	LayerSave
	TalosVersion string `json:"talosVersion,omitempty" doc:"target version; absent: the version of the clusters that use the layer"`
	All          bool   `json:"all,omitempty" doc:"also migrate fields that are deprecated but still accepted"`
	DryRun       bool   `json:"dryRun,omitempty" doc:"only show what would be done"`
	Schematic    string `json:"schematic,omitempty" doc:"name or id of the schematic that receives the extensions and kernel arguments removed from the patch; a new name creates one"`
}

// ModernisedPatch is the result of ModernisePatch. It contains no secrets.
type ModernisedPatch struct {
	Rewriting
	TalosVersion string   `json:"talosVersion"`
	Patches      []string `json:"patches" nullable:"false" doc:"names of the resulting patches; empty if nothing was left"`
	Schematics   []string `json:"schematics,omitempty" doc:"names of the schematics of the affected servers, empty for the plain one; only if something must be added to them"`
	Schematic    *Ref     `json:"schematic,omitempty" doc:"the schematic that was updated"`
	Plan         Plan     `json:"plan"`
	Saved        bool     `json:"saved"`
	Layer        *Layer   `json:"layer,omitempty" doc:"the layer as saved"`
}

// EditorPosition is a cursor position in a text.
type EditorPosition struct {
	Text         string `json:"text"`
	Line         int    `json:"line" minimum:"1"`
	Column       int    `json:"column" minimum:"1" doc:"in characters"`
	TalosVersion string `json:"talosVersion" doc:"v1.14.1"`
}

// Completion is a suggestion for a cursor position.
type Completion struct {
	Label  string    `json:"label" doc:"text to display: the key, kind or value"`
	Insert string    `json:"insert" doc:"text that replaces the word before the cursor"`
	Field  FieldInfo `json:"field"`
}

// Hover describes the field at a cursor position.
type Hover struct {
	Field *FieldInfo `json:"field,omitempty" doc:"absent: no known field at this position"`
}

// FieldInfo documents a kind of config document or one of its fields.
type FieldInfo struct {
	Kind        string   `json:"kind,omitempty"`
	Path        string   `json:"path,omitempty" doc:"empty for the document itself"`
	Type        string   `json:"type,omitempty" doc:"type as text: text, list of maps, size like 10GB"`
	Values      []string `json:"values,omitempty" doc:"allowed values, if known"`
	Required    bool     `json:"required,omitempty"`
	Since       string   `json:"since,omitempty" doc:"first Talos version that supports it"`
	Until       string   `json:"until,omitempty" doc:"last Talos version that supports it"`
	Deprecated  string   `json:"deprecated,omitempty" doc:"Talos version that deprecated it"`
	Instead     string   `json:"instead,omitempty" doc:"what to use instead"`
	Description string   `json:"description,omitempty"`
	Examples    []string `json:"examples,omitempty"`
}

// Lint reports the parts of a text that a Talos version would reject or ignore.
func (c *Client) Lint(ctx context.Context, r LintRequest) (List[Finding], error) {
	return call[List[Finding]](ctx, c, http.MethodPost, apiPath("/lint"), nil, r)
}

// LintCluster checks a cluster's patches against another Talos version.
func (c *Client) LintCluster(ctx context.Context, ref, talosVersion string) (UpgradeLint, error) {
	return call[UpgradeLint](ctx, c, http.MethodGet, apiPath("/clusters/%s/lint", ref), url.Values{"talosVersion": {talosVersion}}, nil)
}

// Modernise rewrites a text for a Talos version; nothing is saved.
func (c *Client) Modernise(ctx context.Context, r ModerniseRequest) (Rewriting, error) {
	return call[Rewriting](ctx, c, http.MethodPost, apiPath("/modernise"), nil, r)
}

// ModernisePatch rewrites a patch of a layer in place.
func (c *Client) ModernisePatch(ctx context.Context, l LayerRef, name string, opts PatchModernise) (ModernisedPatch, error) {
	return callLayer[ModernisedPatch](ctx, c, http.MethodPost, l, "/patches/"+url.PathEscape(name)+"/modernise", nil, opts)
}

// Complete lists the completions at a cursor position.
func (c *Client) Complete(ctx context.Context, p EditorPosition) (List[Completion], error) {
	return call[List[Completion]](ctx, c, http.MethodPost, apiPath("/schema/complete"), nil, p)
}

// Hover describes the field at a cursor position.
func (c *Client) Hover(ctx context.Context, p EditorPosition) (Hover, error) {
	return call[Hover](ctx, c, http.MethodPost, apiPath("/schema/hover"), nil, p)
}
