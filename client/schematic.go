package client

import (
	"context"
	"net/http"
	"net/url"
	"time"
)

// Schematic describes a customised Talos image for the image factory to build.
type Schematic struct {
	ID        string           `json:"id"`
	Name      string           `json:"name"`
	FactoryID string           `json:"factoryID" doc:"Image Factory id: sha256 of its contents, hex"`
	YAML      string           `json:"yaml" doc:"as submitted"`
	Parts     *SchematicParts  `json:"parts,omitempty" doc:"the YAML as fields; absent if it cannot be parsed"`
	SameAs    []string         `json:"sameAs,omitempty" doc:"other schematics with the same contents, which share an image"`
	Upgrades  []PendingUpgrade `json:"upgrades,omitempty" doc:"upgrades that its nodes need to run their configured images; not in lists"`
	CreatedAt time.Time        `json:"createdAt"`
}

// SchematicParts holds the customisations of a schematic as fields.
type SchematicParts struct {
	Extensions    []string    `json:"extensions,omitempty" doc:"official extensions; the siderolabs/ prefix is optional"`
	KernelArgs    []string    `json:"kernelArgs,omitempty" doc:"added to the Talos defaults; -name removes the arguments with that name"`
	Meta          []MetaValue `json:"meta,omitempty"`
	Overlay       *Overlay    `json:"overlay,omitempty" doc:"boot support for an arm64 board"`
	Bootloader    string      `json:"bootloader,omitempty" enum:"auto,dual-boot,sd-boot,grub" doc:"absent: Talos chooses"`
	SecureBoot    *SecureBoot `json:"secureBoot,omitempty"`
	SectorSize    uint        `json:"sectorSize,omitempty" doc:"sector size of disk images, 512 or 4096 bytes; absent: 512"`
	MachineConfig string      `json:"machineConfig,omitempty" doc:"documents that are built into the image, YAML; since Talos 1.12"`
}

// MetaValue is a key and value for the META partition.
type MetaValue struct {
	Key   uint8  `json:"key" doc:"10 is the metal platform's network config; 12 to 14 are reserved for users"`
	Value string `json:"value"`
}

// Overlay selects the files that a single-board computer needs to boot.
type Overlay struct {
	Name    string         `json:"name" doc:"rpi_generic"`
	Image   string         `json:"image,omitempty" doc:"absent: looked up in the Image Factory"`
	Options map[string]any `json:"options,omitempty" doc:"options that the overlay defines"`
}

// SecureBoot configures how Secure Boot images enrol their keys in the firmware.
type SecureBoot struct {
	WellKnownCertificates bool   `json:"wellKnownCertificates,omitempty" doc:"also include Microsoft's certificates"`
	EnrollKeys            string `json:"enrollKeys,omitempty" enum:"off,manual,if-safe,force" doc:"absent: if-safe"`
}

// NewSchematic is the request for CreateSchematic. Set YAML, Parts, or both to add the parts to the YAML. Schematics are public
// at the factory, so they must not contain secrets.
type NewSchematic struct {
	Name         string          `json:"name" doc:"1 to 63 of a-z, 0-9 and '-'"`
	YAML         string          `json:"yaml,omitempty" doc:"customization in Image Factory format"`
	Parts        *SchematicParts `json:"parts,omitempty"`
	TalosVersion string          `json:"talosVersion,omitempty" doc:"version in which extensions and overlays are looked up; absent: the newest"`
	Unchecked    bool            `json:"unchecked,omitempty" doc:"save even if the Image Factory lacks a component or is unreachable"`
}

// SchematicUpdate is the request for UpdateSchematic. Running machines are not changed.
type SchematicUpdate struct {
	Name         string          `json:"name,omitempty" doc:"new name; absent: unchanged"`
	YAML         *string         `json:"yaml,omitempty" doc:"replaces the old contents"`
	Parts        *SchematicParts `json:"parts,omitempty" doc:"replaces the old contents, or is added to the new YAML"`
	FactoryID    string          `json:"factoryID,omitempty" doc:"factory id that the change is based on; a conflict if it is outdated; absent: not checked"`
	TalosVersion string          `json:"talosVersion,omitempty" doc:"version in which extensions and overlays are looked up; absent: the versions of the clusters that use it"`
	Unchecked    bool            `json:"unchecked,omitempty" doc:"save even if the Image Factory lacks a component or is unreachable"`
}

// SchematicReport lists the parts of a schematic that a Talos version lacks. No image can be built while anything is missing.
type SchematicReport struct {
	TalosVersion string             `json:"talosVersion"`
	Missing      []MissingPart      `json:"missing,omitempty"`
	Renamed      []RenamedExtension `json:"renamed,omitempty" doc:"extensions that were renamed in this version"`
	UsedBy       []string           `json:"usedBy,omitempty" doc:"clusters and servers with this version that use the schematic"`
}

// MissingPart is an extension, overlay or feature that a Talos version lacks.
type MissingPart struct {
	Kind    string   `json:"kind" enum:"extension,overlay,feature"`
	Name    string   `json:"name"`
	Text    string   `json:"text,omitempty" doc:"details"`
	Nearest []string `json:"nearest,omitempty" doc:"similar names in this version"`
}

// RenamedExtension is an extension that has another name in a Talos version.
type RenamedExtension struct {
	From string `json:"from"`
	To   string `json:"to"`
}

// ExtensionList holds the factory's extensions for a Talos version.
type ExtensionList struct {
	TalosVersion string      `json:"talosVersion"`
	Items        []Extension `json:"items"`
}

// Extension is an official system extension as built for one Talos version.
type Extension struct {
	Name        string `json:"name" doc:"siderolabs/gvisor"`
	Ref         string `json:"ref" doc:"image with its version tag"`
	Digest      string `json:"digest"`
	Author      string `json:"author,omitempty"`
	Description string `json:"description,omitempty"`
}

// OverlayList holds the factory's overlays for a Talos version.
type OverlayList struct {
	TalosVersion string            `json:"talosVersion"`
	Items        []OfficialOverlay `json:"items"`
}

// OfficialOverlay is a board's overlay as built for one Talos version.
type OfficialOverlay struct {
	Name   string `json:"name" doc:"rpi_generic"`
	Image  string `json:"image" doc:"siderolabs/sbc-raspberrypi"`
	Ref    string `json:"ref"`
	Digest string `json:"digest"`
}

// FactoryFilter selects extensions and overlays.
type FactoryFilter struct {
	TalosVersion string // "" means the newest
	Search       string // part of the name or description; case-insensitive
}

func (f FactoryFilter) query() url.Values {
	return url.Values(queryParams{}.add("talosVersion", f.TalosVersion).add("search", f.Search))
}

// Schematics lists the schematics.
func (c *Client) Schematics(ctx context.Context) (List[Schematic], error) {
	return call[List[Schematic]](ctx, c, http.MethodGet, apiPath("/schematics"), nil, nil)
}

// Schematic returns a schematic by ID or name.
func (c *Client) Schematic(ctx context.Context, ref string) (Schematic, error) {
	return call[Schematic](ctx, c, http.MethodGet, apiPath("/schematics/%s", ref), nil, nil)
}

// CreateSchematic stores a new schematic. It fails if the schematic would publish a secret, or if the factory lacks one of its parts.
func (c *Client) CreateSchematic(ctx context.Context, n NewSchematic) (Schematic, error) {
	return call[Schematic](ctx, c, http.MethodPost, apiPath("/schematics"), nil, n)
}

// UpdateSchematic changes a schematic.
func (c *Client) UpdateSchematic(ctx context.Context, ref string, u SchematicUpdate) (Schematic, error) {
	return call[Schematic](ctx, c, http.MethodPut, apiPath("/schematics/%s", ref), nil, u)
}

// CheckSchematic reports which parts of a schematic a Talos version lacks. If talosVersion is empty, it checks the versions of
// the clusters that use the schematic.
func (c *Client) CheckSchematic(ctx context.Context, ref, talosVersion string) (List[SchematicReport], error) {
	return call[List[SchematicReport]](ctx, c, http.MethodGet, apiPath("/schematics/%s/check", ref), FactoryFilter{TalosVersion: talosVersion}.query(), nil)
}

// DeleteSchematic deletes a schematic. It fails if the schematic is in use.
func (c *Client) DeleteSchematic(ctx context.Context, ref string) error {
	return c.exec(ctx, http.MethodDelete, apiPath("/schematics/%s", ref), nil, nil)
}

// Extensions lists the official extensions that the image factory has for a Talos version.
func (c *Client) Extensions(ctx context.Context, f FactoryFilter) (ExtensionList, error) {
	return call[ExtensionList](ctx, c, http.MethodGet, apiPath("/factory/extensions"), f.query(), nil)
}

// Overlays lists the official overlays that the image factory has for a Talos version.
func (c *Client) Overlays(ctx context.Context, f FactoryFilter) (OverlayList, error) {
	return call[OverlayList](ctx, c, http.MethodGet, apiPath("/factory/overlays"), f.query(), nil)
}
