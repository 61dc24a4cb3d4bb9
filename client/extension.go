package client

import (
	"context"
	"io"
	"net/http"
	"time"
)

// OwnExtension is a system extension that was uploaded to the manager. Extension describes the official ones.
type OwnExtension struct {
	ID            string           `json:"id" doc:"the name, a dot and 16 digits of the digest; nodes report it"`
	Name          string           `json:"name"`
	Version       string           `json:"version"`
	Author        string           `json:"author,omitempty"`
	Description   string           `json:"description,omitempty"`
	Digest        string           `json:"digest" doc:"SHA-256 of the manifest and all files, in hex"`
	TalosVersions string           `json:"talosVersions,omitempty" doc:"the range of Talos versions in its manifest"`
	MinTalos      string           `json:"minTalos,omitempty" doc:"the oldest Talos version that accepts its files"`
	Services      []string         `json:"services,omitempty" doc:"Talos service names: ext-hello"`
	Sizes         map[string]int64 `json:"sizes" doc:"size on a node in bytes, per supported architecture"`
	Clusters      []Ref            `json:"clusters,omitempty" doc:"clusters whose nodes should run it"`
	Servers       []Ref            `json:"servers,omitempty" doc:"servers that it is assigned to directly"`
	Nodes         []Ref            `json:"nodes,omitempty" doc:"nodes last seen running it"`
	CreatedAt     time.Time        `json:"createdAt"`
}

// AddedExtension is the answer to an upload.
type AddedExtension struct {
	OwnExtension
	Warnings []ExtensionProblem `json:"warnings,omitempty"`
}

// ExtensionProblem is a finding of `extension lint`.
type ExtensionProblem struct {
	Warning bool   `json:"warning,omitempty"`
	File    string `json:"file,omitempty" doc:"relative to the extension's directory"`
	Line    int    `json:"line,omitempty"`
	Field   string `json:"field,omitempty" doc:"container.mounts[0].source"`
	Text    string `json:"text"`
	Hint    string `json:"hint,omitempty" doc:"suggested fix"`
}

// AddExtension uploads a tar, tar.gz or zip of an extension's folder. It changes no node. If the extension has errors, Error.Problems
// lists them.
func (c *Client) AddExtension(ctx context.Context, archive io.Reader) (AddedExtension, error) {
	return call[AddedExtension](ctx, c, http.MethodPost, apiPath("/extensions"), nil, archive)
}

// OwnExtensions lists the uploaded extensions by name. Among those of one name, the newest upload comes first.
func (c *Client) OwnExtensions(ctx context.Context) (List[OwnExtension], error) {
	return call[List[OwnExtension]](ctx, c, http.MethodGet, apiPath("/extensions"), nil, nil)
}

// OwnExtension returns the extension with this ID or digest, or the newest upload with this name.
func (c *Client) OwnExtension(ctx context.Context, ref string) (OwnExtension, error) {
	return call[OwnExtension](ctx, c, http.MethodGet, apiPath("/extensions/%s", ref), nil, nil)
}
