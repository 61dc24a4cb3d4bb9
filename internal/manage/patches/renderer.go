package patches

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/firewall"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/machineconfig/redact"
	"github.com/talos-manager/talos-manager/internal/remote/imagefactory"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Renderer renders machine configs from the records. The program has only one, so that all users share its caches. It caches all
// records except servers until the store's version changes, and rendered configs by the hash of their input. Neither cache is
// ever stale.
type Renderer struct {
	Store   *store.Store
	Factory *imagefactory.Client
	Cache   *machineconfig.Cache
	// Observe queries a node for the facts that configs are checked against, and records them.
	// It fails until operation.New replaces it.
	Observe func(ctx context.Context, s fleet.Server) (fleet.Observed, error)
	// ObserveTimeout limits the calls of Observe for one change together. operation.New sets it.
	ObserveTimeout time.Duration

	// fingerprintKey is the key for the fingerprints of secrets in plans, which reveal only whether two secrets are equal.
	fingerprintKey []byte

	nextSchematicLookup atomic.Pointer[time.Time] // set when the image factory has not answered

	mu     sync.Mutex
	cached *snapshot
}

// DefaultCacheBytes is enough for the rendered configs of about ten thousand servers.
const DefaultCacheBytes = 256 << 20

// NewRenderer returns a renderer that caches at most cacheBytes of rendered configs.
func NewRenderer(st *store.Store, factory *imagefactory.Client, cacheBytes int64) *Renderer {
	key := make([]byte, 32)
	_, _ = rand.Read(key) // never fails
	return &Renderer{
		Store: st, Factory: factory, Cache: machineconfig.NewCache(cacheBytes), fingerprintKey: key,
		Observe: func(context.Context, fleet.Server) (fleet.Observed, error) {
			return fleet.Observed{}, errors.ErrUnsupported
		},
	}
}

// ServerConfig is a server's machine config with its inputs.
type ServerConfig struct {
	Cluster   fleet.Cluster
	Config    fleet.Config    // zero if none
	Schematic fleet.Schematic // zero for the default schematic
	Input     machineconfig.Input
	YAML      []byte // contains secrets; shared, so do not modify
}

// CollectInput gathers the inputs of an assigned server's machine config from the current records, without rendering it.
func (r *Renderer) CollectInput(ctx context.Context, s fleet.Server) (ServerConfig, error) {
	snap, _, err := r.currentSnapshot(ctx)
	if err != nil {
		return ServerConfig{}, err
	}
	return snap.collectInput(s)
}

// MachineConfig renders an assigned server's machine config from the current records.
func (r *Renderer) MachineConfig(ctx context.Context, s fleet.Server) (ServerConfig, error) {
	cfg, err := r.CollectInput(ctx, s)
	if err != nil {
		return cfg, err
	}
	if cfg.Cluster.Endpoint == fleet.PendingEndpoint {
		return cfg, fleet.Errorf(fleet.Refused, "cluster %s has no endpoint yet, so server %s has no machine config", cfg.Cluster.Name, s.Name).
			WithHint("wait until its first control plane is created, or set one: %s", fleet.Command("cluster endpoint", cfg.Cluster.Name, "https://HOST:6443"))
	}
	cfg.YAML, err = r.render(ctx, cfg.Input)
	return cfg, err
}

// MachineConfigUnchecked is like MachineConfig, but accepts configs that would not work on a node. Earlier releases saved such
// patches, and a backup must not fail on them.
func (r *Renderer) MachineConfigUnchecked(ctx context.Context, s fleet.Server) (ServerConfig, error) {
	cfg, err := r.CollectInput(ctx, s)
	if err != nil {
		return cfg, err
	}
	cfg.Input.SkipValidation = true
	cfg.YAML, err = r.render(ctx, cfg.Input)
	return cfg, err
}

// Records returns the current records, except servers.
func (r *Renderer) Records(ctx context.Context) (*store.Records, error) {
	snap, _, err := r.currentSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	return snap.Records, nil
}

// NewestTalos returns the newest version that both this program and the image factory know. If the factory is unreachable, it
// returns this program's newest.
func (r *Renderer) NewestTalos(ctx context.Context) string {
	version, err := r.Factory.LatestRelease(ctx, machineconfig.NewestTalos())
	if err != nil {
		return machineconfig.NewestTalos()
	}
	return version
}

// TalosRelease resolves a minor version such as v1.12 to its newest release in the image factory or in inUse. If the factory
// lists none, it falls back to the built-in list. Any other version is only normalized.
func (r *Renderer) TalosRelease(ctx context.Context, version string, inUse ...string) string {
	if machineconfig.IsMinor(version) {
		if releases, err := r.Factory.Releases(ctx, version, version); err == nil && len(releases) > 0 {
			return machineconfig.NewestRelease(version, append(releases, inUse...)...)
		}
	}
	return machineconfig.TalosRelease(version, inUse...)
}

func (r *Renderer) render(ctx context.Context, in machineconfig.Input) ([]byte, error) {
	return r.Cache.RenderContext(ctx, in)
}

// render is like Renderer.render, but respects snap.quick.
func (snap *snapshot) render(ctx context.Context, r *Renderer, in machineconfig.Input) ([]byte, error) {
	if snap.quick {
		return r.Cache.RenderQuick(in)
	}
	return r.render(ctx, in)
}

// wholeSnapshot is currentSnapshot for a context that sees the whole fleet.
func (r *Renderer) wholeSnapshot(ctx context.Context) (*snapshot, store.Version, error) {
	version, err := r.Store.Version(ctx)
	if err != nil {
		return nil, version, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.cached == nil || r.cached.Version.Records != version.Records {
		var old *store.Records
		if r.cached != nil {
			old = r.cached.Records
		}
		all, err := r.Store.Records(ctx, old)
		if err != nil {
			return nil, version, err
		}
		r.cached = r.newSnapshot(all)
	}
	version.Records = r.cached.Version.Records
	return r.cached, version, nil
}

// snapshot holds the records at one moment, plus the unsaved changes of a trial.
type snapshot struct {
	*store.Records // only those of the request's scope

	whole *store.Records // all of them, for redactors: a text may contain any secret
	parts *rights.PerScope[partCache]

	factory         *imagefactory.Client
	schematicIDs    map[string]factorySchematic // factory IDs by our schematic ID; "" is the default schematic
	secretVariables *redact.SecretVariables
	clusterRedactor func() *diff.Redactor
	layerVariables  func() map[string]string // allLayerVariables, computed once

	quick bool // a lock is held: return machineconfig.ErrNotDiagnosed instead of searching

	// The remaining fields are set only in a trial.
	saved            *store.Records // before the change; nil if all patches count as stored
	stagedLayers     map[layerKey]fleet.Contents
	stagedClusters   map[string]fleet.Cluster
	vlan             int               // overrides the vSwitch's VLAN
	defaultVariables map[string]string // fallback variables, which any layer overrides
	assumeFacts      bool              // a server whose hardware is not known yet gets examples for the variables that need it
}

type layerKey struct {
	scope fleet.Scope
	owner string
}

type factorySchematic struct {
	id    string // the image factory's ID
	plain imagefactory.PlainSchematic
	err   error
}

func (r *Renderer) newSnapshot(all *store.Records) *snapshot {
	snap := &snapshot{Records: all, whole: all, parts: &rights.PerScope[partCache]{}, factory: r.Factory, schematicIDs: map[string]factorySchematic{}}
	snap.schematicIDs[""] = snap.resolveSchematic("")
	for id, s := range all.Schematics {
		snap.schematicIDs[id] = snap.resolveSchematic(s.YAML)
	}
	snap.secretVariables, snap.clusterRedactor = redact.FindSecretVariables(snap.allContents), sync.OnceValue(snap.newClusterRedactor)
	snap.layerVariables = sync.OnceValue(snap.allLayerVariables)
	return snap
}

func (snap *snapshot) resolveSchematic(yaml string) (schematic factorySchematic) {
	if schematic.id, schematic.err = snap.factory.SchematicID(yaml); schematic.err == nil {
		schematic.plain, schematic.err = snap.factory.Plain(yaml)
	}
	return schematic
}

// cluster returns a cluster, including staged changes.
func (snap *snapshot) cluster(id string) (fleet.Cluster, bool) {
	if c, ok := snap.stagedClusters[id]; ok {
		return c, true
	}
	c, ok := snap.Clusters[id]
	return c, ok
}

// contents returns a layer's contents, including staged changes.
func (snap *snapshot) contents(scope fleet.Scope, owner string) fleet.Contents {
	if c, ok := snap.stagedLayers[layerKey{scope, owner}]; ok {
		return c
	}
	return snap.Layer(scope, owner).Contents
}

// allContents returns the contents of all layers and drafts of the whole fleet, including staged changes.
func (snap *snapshot) allContents() (all []fleet.Contents) {
	for _, l := range snap.whole.Layers("") {
		if draft, ok := snap.whole.ContentsOf(l.Draft); ok {
			all = append(all, draft)
		}
		if _, changes := snap.stagedLayers[layerKey{l.Scope, l.OwnerID}]; !changes {
			all = append(all, l.Contents)
		}
	}
	for _, c := range snap.stagedLayers {
		all = append(all, c)
	}
	return all
}

// collectInput gathers all inputs of a server's config.
func (snap *snapshot) collectInput(s fleet.Server) (cfg ServerConfig, err error) {
	if !s.Assignment.Assigned() {
		return cfg, fleet.Errorf(fleet.Invalid, "server %s is not assigned to a cluster", s.Name).
			WithHint("%s", fleet.Command("server assign", s.Ref(), "--cluster", fleet.NamePlaceholder, "--role", string(fleet.GuessRole(s.Name))))
	}
	var ok bool
	if cfg.Cluster, ok = snap.cluster(s.Assignment.ClusterID); !ok {
		return cfg, removedRecordError(s, "cluster", s.Assignment.ClusterID)
	}

	if id := cmp.Or(s.Assignment.ConfigID, cfg.Cluster.ConfigID); id != "" {
		if cfg.Config, ok = snap.Configs[id]; !ok {
			return cfg, removedRecordError(s, "config", id)
		}
		cfg.Config.Contents = snap.contents(fleet.ScopeConfig, id)
	}

	id := cmp.Or(s.Assignment.SchematicID, cfg.Cluster.SchematicID)
	if id != "" {
		if cfg.Schematic, ok = snap.Schematics[id]; !ok {
			return cfg, removedRecordError(s, "schematic", id)
		}
	}

	image := snap.schematicIDs[id]
	if image.err != nil {
		return cfg, image.err
	}
	if err := snap.fillInput(&cfg, s); err != nil {
		return cfg, err
	}

	cfg.Input.EnforceNodeName = true // not in fillInput: an example server has no name to preserve

	// Upgrades use the schematic without our kernel argument, because META and the argument only serve the first boot.
	if cfg.Input.InstallImage == "" {
		cfg.Input.InstallImage = snap.factory.InstallerImage(image.id, cfg.Input.TalosVersion, "metal")
	}
	return cfg, nil
}

func removedRecordError(s fleet.Server, kind, id string) error {
	return fleet.Errorf(fleet.Conflict, "server %s: its %s %s was just removed", s.Name, kind, id).WithHint("try again")
}

// fillInput sets cfg.Input from the records, with the layers' patches in scope order.
func (snap *snapshot) fillInput(cfg *ServerConfig, s fleet.Server) error {
	c := cfg.Cluster
	in := machineconfig.Input{
		Server: s.Ref(), ClusterName: c.Name, Endpoint: strings.TrimSuffix(c.Endpoint, "/"), Issuer: c.Issuer, Secrets: c.Secrets, AcceptedCAs: c.AcceptedSecrets,
		TalosVersion: talosVersionFor(c, &s), Form: configFormFor(c, &s), KubernetesVersion: c.KubernetesVersion, Ahead: c.KubernetesUpgrade, Role: s.Assignment.Role,
		InstallDisk: s.InstallDisk(), InstallSelector: s.InstallSelector(), EphemeralDisk: s.Assignment.EphemeralDisk,
		SelfInstall:  s.Installed.Boot == fleet.BootKexec,
		InstallImage: cfg.Config.InstallImage, KubeSpan: cfg.Config.KubeSpan, Ingress: snap.Firewalls[c.ID].Ingress.Of(s.Assignment.Role),
		PatchSources: map[string]fleet.PatchLocation{}, StoredPatches: map[string]bool{},
	}

	// A running cluster's version wins. A node with another version could not join it, or would break it.
	if v := cfg.Config.KubernetesVersion; v != "" && c.BootstrappedAt.IsZero() {
		in.KubernetesVersion = machineconfig.KubernetesRelease(v)
	}
	custom, isStored := []map[string]string{snap.defaultVariables}, snap.storedPatches(cfg, s)
	for _, l := range snap.layersOf(cfg, s) {
		for _, p := range l.contents.Patches {
			if p.AppliesTo(&s) {
				name := patchTitle(l.ref, p.Name)
				in.StoredPatches[name] = isStored(p.Text)
				in.Patches, in.PatchSources[name] = append(in.Patches, machineconfig.Patch{Name: name, Text: p.Text}), fleet.PatchLocation{Layer: l.ref, Patch: p.Name}
			}
		}
		custom = append(custom, l.contents.Variables)
	}
	if _, isSet := snap.Firewalls[c.ID]; isSet { // until then, a copy may be all that protects the nodes
		in.DropRuleCopies = slices.ContainsFunc(in.Patches, machineconfig.MayCopyRules)
	}

	source := machineconfig.VariableSource{Server: &s, Cluster: &c, PrivateMTU: c.PrivateMTU, Custom: custom}
	if snap.contents(fleet.ScopeCluster, c.ID).NodeNetwork().IsValid() {
		// Flannel derives the pods' MTU from the interface. This way, dedicated servers can join without a change.
		source.PrivateMTU = cmp.Or(c.PrivateMTU, firewall.VSwitchMTU)
	}
	if s.Provider == fleet.HetznerRobot {
		source.VLAN = cmp.Or(snap.vlan, snap.VSwitches[c.VSwitchID].VLAN)
	}
	if p, err := netip.ParsePrefix(c.PrivateNetwork); err == nil {
		source.PrivatePrefix = p.Bits()
	}

	var err error
	in.Variables, err = machineconfig.VariablesFor(source)
	if err == nil && snap.assumeFacts && s.Facts.At.IsZero() && !s.IsNode() {
		for name, example := range map[string]string{"mac": exampleMAC, "gateway": exampleGateway, "uuid": exampleUUID} {
			in.Variables[name] = cmp.Or(in.Variables[name], example)
		}
	}
	cfg.Input = in
	return err
}

// talosVersionFor returns the Talos version that a server's config targets: the version its node runs, or else the version an
// install would use. A node that is newer than this program gets the cluster's version.
func talosVersionFor(c fleet.Cluster, s *fleet.Server) string {
	switch {
	case !s.IsNode():
		return c.NextTalos()
	case s.TalosVersion == "" || machineconfig.CheckTalosVersion(s.TalosVersion) != nil:
		return c.TalosVersion
	}
	return s.TalosVersion
}

// configFormFor returns the form of a server's machine config. A node may have a newer form than its cluster until the cluster catches up.
func configFormFor(c fleet.Cluster, s *fleet.Server) string {
	if s.IsNode() && fleet.IsNewerMinor(s.ConfigForm, c.ConfigFormVersion()) {
		return s.ConfigForm
	}
	return c.ConfigFormVersion()
}

// patchTitle returns the name of a patch in errors, plans and blame.
func patchTitle(layer LayerRef, name string) string { return fmt.Sprintf("%s, patch %q", layer, name) }

type layerContents struct {
	ref      LayerRef // Owner is a name
	contents fleet.Contents
}

// layersOf returns a server's layers with their contents, in order of application.
func (snap *snapshot) layersOf(cfg *ServerConfig, s fleet.Server) []layerContents {
	c, role := cfg.Cluster, s.Assignment.Role
	all := []layerContents{
		{LayerRef{Scope: fleet.ScopeCluster, Owner: c.Name}, snap.contents(fleet.ScopeCluster, c.ID)},
		{LayerRef{Scope: fleet.ScopeRole, Owner: c.Name, Role: role}, snap.contents(fleet.ScopeRole, fleet.RoleOwnerID(c.ID, role))},
	}
	if cfg.Config.ID != "" {
		all = append(all, layerContents{LayerRef{Scope: fleet.ScopeConfig, Owner: cfg.Config.Name}, cfg.Config.Contents})
	}
	return append(all, layerContents{LayerRef{Scope: fleet.ScopeServer, Owner: s.Ref()}, snap.contents(fleet.ScopeServer, s.ID)})
}
