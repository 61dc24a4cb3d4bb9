package patches

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"net/netip"
	"strings"
	"sync"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/imagefactory"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/redact"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Renderer makes machine configs from the records. There is one for the whole program, so that all share what it
// keeps: the records but the servers, for as long as the store says that nothing changed, and what was rendered, by the
// hash of every input. Neither is ever stale.
type Renderer struct {
	Store   *store.Store
	Factory *imagefactory.Client
	Cache   *machineconfig.Cache
	// Observe asks a node for what its configs are judged by, and records it; nil: the records are believed.
	Observe func(ctx context.Context, s fleet.Server) (fleet.Observed, error)

	// fingerprints is what makes fingerprints of secrets in plans: one sees that two are the same, and no more.
	fingerprints []byte

	mu   sync.Mutex
	last *snapshot
}

// RenderedBytes is how much of rendered configs a program keeps: those of some ten thousand machines.
const RenderedBytes = 256 << 20

// NewRenderer makes a renderer that keeps so many bytes of rendered configs at most.
func NewRenderer(st *store.Store, factory *imagefactory.Client, bytes int64) *Renderer {
	key := make([]byte, 32)
	_, _ = rand.Read(key) // it never fails
	return &Renderer{Store: st, Factory: factory, Cache: machineconfig.NewCache(bytes), fingerprints: key}
}

// Made is a machine config with what it was made from.
type Made struct {
	Cluster   fleet.Cluster
	Config    fleet.Config    // zero: none
	Schematic fleet.Schematic // zero: the plain one
	Input     machineconfig.Input
	YAML      []byte // holds secrets; shared: do not change it
}

// Compose gathers what the machine config of an assigned server is made of by the records as they are now, without making it.
func (r *Renderer) Compose(ctx context.Context, s fleet.Server) (Made, error) {
	now, _, err := r.now(ctx)
	if err != nil {
		return Made{}, err
	}
	return now.compose(s)
}

// MachineConfig makes the machine config of an assigned server from the records as they are now.
func (r *Renderer) MachineConfig(ctx context.Context, s fleet.Server) (Made, error) {
	made, err := r.Compose(ctx, s)
	if err != nil {
		return made, err
	}
	made.YAML, err = r.render(ctx, made.Input)
	return made, err
}

// MachineConfigUnchecked is MachineConfig that accepts what a node would not work with. Earlier releases saved such patches, and a backup
// must not fail on one.
func (r *Renderer) MachineConfigUnchecked(ctx context.Context, s fleet.Server) (Made, error) {
	made, err := r.Compose(ctx, s)
	if err != nil {
		return made, err
	}
	made.Input.SkipValidation = true
	made.YAML, err = r.render(ctx, made.Input)
	return made, err
}

// Records are those of now, but for the servers.
func (r *Renderer) Records(ctx context.Context) (*store.Records, error) {
	now, _, err := r.now(ctx)
	if err != nil {
		return nil, err
	}
	return now.Records, nil
}

// NewestTalos is the newest version that both this program and the image factory know. While the factory does not answer, it is
// ours.
func (r *Renderer) NewestTalos(ctx context.Context) string {
	version, err := r.Factory.LatestRelease(ctx, machineconfig.NewestTalos())
	if err != nil {
		return machineconfig.NewestTalos()
	}
	return version
}

func (r *Renderer) render(ctx context.Context, in machineconfig.Input) ([]byte, error) {
	return r.Cache.RenderContext(ctx, in)
}

// render is that of the renderer, for a trial on these records.
func (n *snapshot) render(ctx context.Context, r *Renderer, in machineconfig.Input) ([]byte, error) {
	if n.inHurry {
		return r.Cache.RenderQuick(in)
	}
	return r.render(ctx, in)
}

// now gives the records as they are now. The version is one at which they were so, for store.Edit: what is read of
// servers afterwards is of that version or a later one.
func (r *Renderer) now(ctx context.Context) (*snapshot, store.Version, error) {
	version, err := r.Store.Version(ctx)
	if err != nil {
		return nil, version, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.last == nil || r.last.Version.Records != version.Records {
		var old *store.Records
		if r.last != nil {
			old = r.last.Records
		}
		all, err := r.Store.Records(ctx, old)
		if err != nil {
			return nil, version, err
		}
		r.last = r.snapshot(all)
	}
	version.Records = r.last.Version.Records
	return r.last, version, nil
}

// snapshot is the records at one moment, and changes to try that are written nowhere yet.
type snapshot struct {
	*store.Records
	factory *imagefactory.Client
	images  map[string]image // what an installer is called, by schematic id; "" is the plain one
	secrets *redact.Names    // variables whose values are secrets
	bundles func() *diff.Redactor

	inHurry bool // others wait: machineconfig.ErrUnexplained instead of a search for what is to blame

	// Of a trial:
	changes  map[layerKey]fleet.Contents
	clusters map[string]fleet.Cluster
	vlan     int               // instead of the vSwitch's
	defaults map[string]string // own variables that any layer overrides
}

type layerKey struct {
	scope fleet.Scope
	owner string
}

type image struct {
	schematic string // id at the factory
	err       error
}

func (r *Renderer) snapshot(all *store.Records) *snapshot {
	n := &snapshot{Records: all, factory: r.Factory, images: map[string]image{}}
	n.images[""] = n.imageOf("")
	for id, s := range all.Schematics {
		n.images[id] = n.imageOf(s.YAML)
	}
	n.secrets, n.bundles = redact.FindNames(n.allContents), sync.OnceValue(n.bundleRedactor)
	return n
}

func (n *snapshot) imageOf(yaml string) (i image) {
	i.schematic, i.err = n.factory.SchematicID(yaml)
	return i
}

// cluster finds a cluster, as it would be.
func (n *snapshot) cluster(id string) (fleet.Cluster, bool) {
	if c, ok := n.clusters[id]; ok {
		return c, true
	}
	c, ok := n.Clusters[id]
	return c, ok
}

// contents are what a layer adds, as it would be.
func (n *snapshot) contents(scope fleet.Scope, owner string) fleet.Contents {
	if c, ok := n.changes[layerKey{scope, owner}]; ok {
		return c
	}
	return n.Layer(scope, owner).Contents
}

// allContents are those of all layers, as they would be, and of their drafts.
func (n *snapshot) allContents() (all []fleet.Contents) {
	for _, l := range n.Layers("") {
		if draft, ok := n.ContentsOf(l.Draft); ok {
			all = append(all, draft)
		}
		if _, changes := n.changes[layerKey{l.Scope, l.OwnerID}]; !changes {
			all = append(all, l.Contents)
		}
	}
	for _, c := range n.changes {
		all = append(all, c)
	}
	return all
}

// compose gathers everything a server's config is made from.
func (n *snapshot) compose(s fleet.Server) (made Made, err error) {
	if !s.Assignment.Assigned() {
		return made, fleet.Errorf(fleet.Invalid, "server %s belongs to no cluster", s.Name).
			WithHint("%s", fleet.Command("server assign", s.Name, "--cluster", fleet.NamePlaceholder, "--role", string(fleet.GuessRole(s.Name))))
	}
	var ok bool
	if made.Cluster, ok = n.cluster(s.Assignment.ClusterID); !ok {
		return made, gone(s, "cluster", s.Assignment.ClusterID)
	}

	if id := cmp.Or(s.Assignment.ConfigID, made.Cluster.ConfigID); id != "" {
		if made.Config, ok = n.Configs[id]; !ok {
			return made, gone(s, "config", id)
		}
		made.Config.Contents = n.contents(fleet.ScopeConfig, id)
	}

	id := cmp.Or(s.Assignment.SchematicID, made.Cluster.SchematicID)
	if id != "" {
		if made.Schematic, ok = n.Schematics[id]; !ok {
			return made, gone(s, "schematic", id)
		}
	}

	image := n.images[id]
	if image.err != nil {
		return made, image.err
	}
	if err := n.fill(&made, s); err != nil {
		return made, err
	}

	made.Input.FixedName = true // not in fill: a made-up server has no name to keep

	// Upgrades use the schematic without our kernel argument: META and the argument are for the first boot only.
	if made.Input.InstallImage == "" {
		made.Input.InstallImage = n.factory.InstallerImage(image.schematic, made.Input.TalosVersion, "metal")
	}
	return made, nil
}

func gone(s fleet.Server, what, id string) error {
	return fleet.Errorf(fleet.Conflict, "server %s: somebody just removed its %s %s", s.Name, what, id).WithHint("try again")
}

// fill writes the input: what the records say, then the layers' patches in the order of their scopes.
func (n *snapshot) fill(made *Made, s fleet.Server) error {
	c := made.Cluster
	in := machineconfig.Input{
		Server: s.Name, ClusterName: c.Name, Endpoint: strings.TrimSuffix(c.Endpoint, "/"), Issuer: c.Issuer, Secrets: c.Secrets, AcceptedCAs: c.AcceptedSecrets,
		TalosVersion: talosOf(c, &s), Form: formOf(c, &s), KubernetesVersion: c.KubernetesVersion, Ahead: c.KubernetesUpgrade, Role: s.Assignment.Role,
		InstallDisk: s.InstallDisk(), EphemeralDisk: s.Assignment.EphemeralDisk,
		SelfInstall:  s.Installed.Boot == fleet.BootKexec,
		InstallImage: made.Config.InstallImage, KubeSpan: made.Config.KubeSpan,
		PatchSources: map[string]fleet.PatchLocation{},
	}

	// What a running cluster runs wins: a node of another version could not join it, or would break it.
	if v := made.Config.KubernetesVersion; v != "" && c.BootstrappedAt.IsZero() {
		in.KubernetesVersion = machineconfig.ReleaseTag(v)
	}
	own := []map[string]string{n.defaults}
	for _, l := range n.layersOf(made, s) {
		for _, p := range l.contents.Patches {
			if p.AppliesTo(&s) {
				name := patchName(l.ref, p.Name)
				in.Patches, in.PatchSources[name] = append(in.Patches, machineconfig.Patch{Name: name, Text: p.Text}), fleet.PatchLocation{Layer: l.ref, Patch: p.Name}
			}
		}
		own = append(own, l.contents.Variables)
	}

	about := machineconfig.VariableSource{Server: &s, Cluster: &c, PrivateMTU: c.PrivateMTU, Custom: own}
	if s.Provider == fleet.HetznerRobot {
		about.VLAN = cmp.Or(n.vlan, n.VSwitches[c.VSwitchID].VLAN)
	}
	if p, err := netip.ParsePrefix(c.PrivateNetwork); err == nil {
		about.PrivatePrefix = p.Bits()
	}

	var err error
	in.Variables, err = machineconfig.VariablesFor(about)
	made.Input = in
	return err
}

// talosOf is the Talos that the machine config of a server is for: what its node runs, else what an install puts there. Of a Talos
// that is newer than this program nothing is known: such a node gets what the cluster's others get.
func talosOf(c fleet.Cluster, s *fleet.Server) string {
	switch {
	case !s.IsNode():
		return c.NextTalos()
	case s.TalosVersion == "" || machineconfig.CheckTalosVersion(s.TalosVersion) != nil:
		return c.TalosVersion
	}
	return s.TalosVersion
}

// formOf is the Talos version in whose form the machine config of a server is written. A node may have a later one than its cluster, until the
// cluster has it, too.
func formOf(c fleet.Cluster, s *fleet.Server) string {
	if s.IsNode() && machineconfig.IsNewerMinor(s.ConfigForm, c.ConfigFormVersion()) {
		return s.ConfigForm
	}
	return c.ConfigFormVersion()
}

// patchName is what errors, plans and blame call a patch.
func patchName(layer LayerRef, name string) string { return fmt.Sprintf("%s, patch %q", layer, name) }

// named is a layer with its contents.
type named struct {
	ref      LayerRef // its owner by name
	contents fleet.Contents
}

// layersOf lists what a server's config is made of, in the order of application.
func (n *snapshot) layersOf(made *Made, s fleet.Server) []named {
	c, role := made.Cluster, s.Assignment.Role
	all := []named{
		{LayerRef{Scope: fleet.ScopeCluster, Owner: c.Name}, n.contents(fleet.ScopeCluster, c.ID)},
		{LayerRef{Scope: fleet.ScopeRole, Owner: c.Name, Role: role}, n.contents(fleet.ScopeRole, fleet.RoleOwnerID(c.ID, role))},
	}
	if made.Config.ID != "" {
		all = append(all, named{LayerRef{Scope: fleet.ScopeConfig, Owner: made.Config.Name}, made.Config.Contents})
	}
	return append(all, named{LayerRef{Scope: fleet.ScopeServer, Owner: s.Name}, n.contents(fleet.ScopeServer, s.ID)})
}
