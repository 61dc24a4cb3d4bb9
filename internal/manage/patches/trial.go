package patches

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"maps"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/machineconfig/redact"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Trial is an unsaved change of the records, with the servers whose machine configs it may affect. It finds what the change
// would break before it is written; see Layers.CheckAndWrite.
type Trial struct {
	owner        *Layers
	subject      string // the thing being changed, for errors: "config base"
	before       *snapshot
	after        *snapshot
	servers      []trialServer
	indexByID    map[string]int  // index into servers
	layers       []resolvedLayer // the changed layers
	singleServer bool            // errors already name the only server
	noDraft      bool            // the change cannot be saved as a draft

	migrated []migratedLayer // layers of a cluster that moves to a new form

	nextInstall bool          // running nodes keep their config
	bulk        bool          // see BulkTrial
	warnings    []BrokenGroup // that Check found

	secrets redact.SecretSet // more values to redact

	mu           sync.Mutex
	redactors    map[string]*diff.Redactor // by cluster ID
	layerSecrets *redact.SecretSet         // see changedLayerSecrets
	volumeCache  map[string][]byte         // by server ID; see observedVolumes
}

// trialServer is a server before and after the change. Both point to the same value if the server itself does not change.
type trialServer struct{ before, after *fleet.Server }

func (ls *Layers) newTrial(snap *snapshot, subject string) *Trial {
	after := *snap
	after.saved = snap.Records
	after.stagedLayers, after.stagedClusters = map[layerKey]fleet.Contents{}, map[string]fleet.Cluster{}
	after.secretVariables = redact.FindSecretVariables(after.allContents)
	return &Trial{owner: ls, subject: subject, before: snap, after: &after, indexByID: map[string]int{}}
}

func (t *Trial) stageLayer(layer resolvedLayer, c fleet.Contents) {
	t.after.stagedLayers[layer.key()] = c
	t.layers, t.layerSecrets = append(t.layers, layer), nil
}

func (t *Trial) stageClusterRecord(c fleet.Cluster) { t.after.stagedClusters[c.ID] = c }

func (t *Trial) stageServer(before, after fleet.Server) { t.putServer(trialServer{&before, &after}) }

func (t *Trial) putServer(s trialServer) {
	if i, known := t.indexByID[s.before.ID]; known {
		t.servers[i].after = s.after
		return
	}
	t.indexByID[s.before.ID], t.servers = len(t.servers), append(t.servers, s)
}

// addServers adds the included servers unchanged. It skips unassigned servers and draft assignments.
func (t *Trial) addServers(servers []fleet.Server, include func(s *fleet.Server) bool) {
	for i := range servers {
		s := &servers[i]
		if _, known := t.indexByID[s.ID]; !known && s.Assignment.Assigned() && !s.Assignment.Draft && include(s) {
			t.putServer(trialServer{s, s})
		}
	}
}

func anyServer(*fleet.Server) bool { return true }

func (t *Trial) serversAfter() []*fleet.Server {
	return lists.Map(t.servers, func(s trialServer) *fleet.Server { return s.after })
}

// addAffectedServers adds the assigned servers that use a changed layer or cluster.
func (t *Trial) addAffectedServers(ctx context.Context) error {
	servers, err := t.loadCandidates(ctx)
	t.addServers(servers, t.affects)
	return err
}

// loadCandidates reads the servers that the trial may affect, and few others.
func (t *Trial) loadCandidates(ctx context.Context) ([]fleet.Server, error) {
	filter, clusters := store.ServerFilter{IncludeMissing: true}, map[string]bool{}
	for id := range t.after.stagedClusters {
		clusters[id] = true
	}
	var candidates []fleet.Server
	for _, layer := range t.layers {
		switch layer.scope {
		case fleet.ScopeConfig:
			return t.owner.Store.Servers(ctx, filter)
		case fleet.ScopeServer:
			candidates = append(candidates, layer.server)
		default:
			clusters[layer.cluster.ID] = true
		}
	}

	for id := range clusters {
		filter.ClusterID = id
		all, err := t.owner.Store.Servers(ctx, filter)
		if err != nil {
			return nil, err
		}
		candidates = append(candidates, all...)
	}
	return candidates, nil
}

func (t *Trial) affects(s *fleet.Server) bool {
	c, _ := t.after.cluster(s.Assignment.ClusterID)
	if _, changed := t.after.stagedClusters[c.ID]; changed {
		return true
	}
	return slices.ContainsFunc(t.layers, func(layer resolvedLayer) bool { return layer.appliesTo(s, &c) })
}

// renderBatchSize limits the configs that renderAll holds in memory.
const renderBatchSize = 256

func serverPointers(servers []fleet.Server) []*fleet.Server {
	all := make([]*fleet.Server, len(servers))
	for i := range servers {
		all[i] = &servers[i]
	}
	return all
}

// renderAll renders and checks the configs of many servers on all cores, and yields them in order.
func (r *Renderer) renderAll(ctx context.Context, snap *snapshot, servers []*fleet.Server) iter.Seq2[int, renderOutcome] {
	return func(yield func(int, renderOutcome) bool) {
		first := 0
		for batch := range slices.Chunk(servers, renderBatchSize) {
			out := make([]renderOutcome, len(batch))
			parallelFor(len(batch), func(i int) {
				if out[i].err = ctx.Err(); out[i].err == nil {
					out[i] = snap.renderAndCheck(ctx, r, batch[i])
				}
			})
			for i, o := range out {
				if !yield(first+i, o) {
					return
				}
			}
			first += len(batch)
		}
	}
}

// parallelFor calls f for 0 to n-1 on all cores.
func parallelFor(n int, f func(i int)) {
	var next atomic.Int64
	var wg panics.WaitGroup
	for range min(n, runtime.GOMAXPROCS(0)) {
		wg.Go(func() {
			for i := next.Add(1) - 1; i < int64(n); i = next.Add(1) - 1 {
				f(int(i))
			}
		})
	}
	wg.Wait()
}

// Check renders every affected server, and returns an error if the change would break any. It ignores servers that are already
// broken, unless the change is the cause of a new failure.
func (t *Trial) Check(ctx context.Context) error {
	var broken serverErrors
	var refused []trialServer
	for i, o := range t.owner.Renderer.renderAll(ctx, t.after, t.serversAfter()) {
		s := t.servers[i]
		if o.err == nil {
			if err := t.checkSurvivable(ctx, s, o.YAML); err != nil {
				broken.add(s, err)
			} else if t.introducedRefusal(ctx, s, o.refusals) != nil {
				refused = append(refused, s)
			}
			continue
		}
		if fleet.KindOf(o.err) != fleet.Invalid {
			return o.err
		}
		alreadyBroken, err := t.wasAlreadyBroken(ctx, s, o.err)
		if err != nil {
			return err
		}
		if !alreadyBroken {
			broken.add(s, o.err)
		}
	}

	if len(refused) > 0 && t.after.quick {
		return machineconfig.ErrNotDiagnosed // do not query nodes while holding the lock
	}
	t.refreshObserved(ctx, refused)
	for _, s := range refused {
		if err := t.introducedRefusal(ctx, s, t.after.renderAndCheck(ctx, t.owner.Renderer, s.after).refusals); err != nil {
			broken.add(s, err)
		}
	}
	if len(broken.servers) > 0 {
		return newBrokenServersError(t, broken.servers, broken.errs)
	}
	if err := t.checkTargetKubernetes(ctx); err != nil {
		return err
	}
	return t.checkUnusedPatches(ctx)
}

// wasAlreadyBroken reports whether a server was broken before, and nothing in the change causes newErr.
func (t *Trial) wasAlreadyBroken(ctx context.Context, s trialServer, newErr error) (bool, error) {
	if !s.before.Assignment.Assigned() || s.before.Assignment.Draft {
		return false, nil
	}
	cfg, err := t.before.collectInput(*s.before)
	if err == nil {
		_, err = t.before.render(ctx, t.owner.Renderer, cfg.Input)
	}
	switch {
	case err == nil:
		return false, nil
	case errors.Is(err, machineconfig.ErrNotDiagnosed), ctx.Err() != nil:
		return false, err
	case err.Error() == newErr.Error():
		return true, nil
	case len(t.layers) == 0:
		return false, nil
	}
	return !slices.ContainsFunc(fleet.LocationsOf(newErr), func(p fleet.PatchLocation) bool {
		return slices.ContainsFunc(t.layers, func(layer resolvedLayer) bool { return layer.ref() == p.Layer })
	}), nil
}

// checkUnusedPatches tries patches that no server uses on example servers, so that mistakes show up when they are made.
func (t *Trial) checkUnusedPatches(ctx context.Context) error {
	for _, layer := range t.layers {
		if t.bulk && layer.server.Assignment.Draft {
			continue
		}
		err := t.checkExamples(ctx, layer)
		if t.bulk && fleet.KindOf(err) == fleet.Invalid && layer.scope == fleet.ScopeConfig && t.clustersToCheck(&layer)[0].ID == "" {
			// It was tried on the newest Talos, and may be meant for an older one. That must not keep a fleet from being restored.
			t.warnings = append(t.warnings, BrokenGroup{Servers: []string{}, Reason: "no server uses it yet, and with the newest Talos: " + err.Error(), Locations: fleet.LocationsOf(err)})
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (t *Trial) checkExamples(ctx context.Context, layer resolvedLayer) error {
	contents := t.after.contents(layer.scope, layer.owner)
	for _, cluster := range t.clustersToCheck(&layer) {
		layer.cluster = cluster
		for _, s := range t.exampleServers(layer, contents) {
			c, err := t.owner.renderExample(ctx, *t.after, layer, s)
			if err == nil {
				continue
			}
			_, oldErr := t.owner.renderExample(ctx, *t.before, layer, s)
			if unexplained := errors.Join(err, oldErr); errors.Is(unexplained, machineconfig.ErrNotDiagnosed) || ctx.Err() != nil {
				return unexplained
			}
			if oldErr != nil && oldErr.Error() == err.Error() {
				continue // not caused by this change
			}
			return t.offerDraft(t.redactError(c, fleet.Errorf(fleet.KindOf(err), "%s: %w", layer.title, t.explainUnmigrated(err))))
		}
	}
	return nil
}

// clustersToCheck returns the clusters to check a layer against: its own, or for a config, one for each combination of Talos
// version, form and Kubernetes version in use. For an unused config it returns the zero cluster, which stands for the newest
// Talos.
func (t *Trial) clustersToCheck(layer *resolvedLayer) []fleet.Cluster {
	if layer.scope != fleet.ScopeConfig {
		c, _ := t.after.cluster(layer.cluster.ID) // the cluster may be changing too
		return []fleet.Cluster{c}
	}
	used := map[string]fleet.Cluster{}
	add := func(c fleet.Cluster) { used[c.NextTalos()+" "+c.ConfigFormVersion()+" "+c.KubernetesVersion] = c }
	for _, id := range slices.Sorted(maps.Keys(t.after.Clusters)) {
		if c, _ := t.after.cluster(id); c.ConfigID == layer.id {
			add(c)
		}
	}

	for i := range t.servers {
		s := t.servers[i].after
		if c, ok := t.after.cluster(s.Assignment.ClusterID); ok && layer.appliesTo(s, &c) {
			add(c)
		}
	}

	if len(used) == 0 {
		return []fleet.Cluster{{}}
	}
	var all []fleet.Cluster
	for _, version := range slices.Sorted(maps.Keys(used)) {
		all = append(all, used[version])
	}
	return all
}

func (ls *Layers) renderExample(ctx context.Context, snap snapshot, layer resolvedLayer, s fleet.Server) (fleet.Cluster, error) {
	cfg, err := ls.exampleInput(snap, layer, s)
	if err == nil {
		_, err = snap.render(ctx, ls.Renderer, cfg.Input)
	}
	return cfg.Cluster, err
}

// exampleServers returns example servers for whatever no real server covers: one per role if the layer is unused, and one for
// each patch whose filters match no server.
func (t *Trial) exampleServers(layer resolvedLayer, c fleet.Contents) []fleet.Server {
	candidates := t.servers
	if i, known := t.indexByID[layer.id]; known { // a server's own layer
		candidates = t.servers[i : i+1]
	} else if layer.scope == fleet.ScopeServer { // its server has no machine config
		candidates = nil
	}
	var used []*fleet.Server
	for _, candidate := range candidates {
		s := candidate.after
		if cluster, ok := t.after.cluster(s.Assignment.ClusterID); ok && layer.appliesTo(s, &cluster) {
			used = append(used, s)
		}
	}

	var out []fleet.Server
	if len(used) == 0 {
		roles := []fleet.Role{fleet.ControlPlane, fleet.Worker}
		if layer.role != "" {
			roles = []fleet.Role{layer.role}
		}
		for _, role := range roles {
			s := layer.exampleServer(fleet.Patch{Role: role})
			out, used = append(out, s), append(used, &s)
		}
	}

	for _, p := range c.Patches {
		if !p.Off && !slices.ContainsFunc(used, func(s *fleet.Server) bool { return p.AppliesTo(s) }) {
			s := layer.exampleServer(p)
			out, used = append(out, s), append(used, &s)
		}
	}
	return out
}

const exampleUUID, exampleGateway, exampleMAC = "0a1b2c3d-4e5f-6071-8293-a4b5c6d7e8f9", "203.0.113.254", "02:00:00:00:00:01"

// exampleServer returns a fictitious server that matches a patch's filters.
func (layer *resolvedLayer) exampleServer(p fleet.Patch) fleet.Server {
	s := fleet.Server{
		ID: "example", Name: "example", Provider: cmp.Or(p.Provider, fleet.HetznerRobot), ProviderID: "1", Product: "AX41-NVMe", Location: "FSN1-DC8",
		Architecture: cmp.Or(p.Architecture, fleet.AMD64), IPv4: "203.0.113.1", IPv6: "2001:db8::1", IPv6Net: "2001:db8::/64",
		Facts: fleet.Facts{
			UUID: exampleUUID, Gateway: exampleGateway,
			NICs: []fleet.NIC{{Name: "eth0", MAC: exampleMAC, Up: true, Addresses: []string{"203.0.113.1/26"}}},
		},
		Assignment: fleet.Assignment{
			ClusterID: layer.cluster.ID, Role: cmp.Or(p.Role, layer.role, fleet.ControlPlane), PrivateIP: "10.0.0.1", InstallDisk: "eui.0000000000000000",
		},
	}
	if layer.scope == fleet.ScopeServer {
		a := s.Assignment
		s = layer.server
		s.Assignment = a
	}
	return s
}

// exampleInput collects the inputs for an example server, in the layer's cluster or in an example cluster.
func (ls *Layers) exampleInput(snap snapshot, layer resolvedLayer, s fleet.Server) (cfg ServerConfig, err error) {
	if cfg.Cluster = layer.cluster; cfg.Cluster.ID == "" {
		version := machineconfig.NewestTalos()
		cfg.Cluster = fleet.Cluster{
			ID: "example", Name: "example", Endpoint: "https://203.0.113.1:6443", TalosVersion: version, KubernetesVersion: machineconfig.DefaultKubernetes(),
			PrivateNetwork: "10.0.0.0/16",
		}
		if cfg.Cluster.Secrets, err = ls.exampleSecrets(&snap, version); err != nil {
			return cfg, err
		}
	}

	snap.vlan = 4000
	snap.defaultVariables = snap.layerVariables()
	if layer.scope == fleet.ScopeConfig {
		cfg.Config = fleet.Config{ID: layer.owner, Name: layer.name, Contents: snap.contents(layer.scope, layer.owner)}
	}

	if cfg.Config.ID == "" && cfg.Cluster.ConfigID != "" {
		cfg.Config = snap.Configs[cfg.Cluster.ConfigID]
	}
	err = snap.fillInput(&cfg, s)
	if cfg.Input.InstallImage == "" {
		cfg.Input.InstallImage = snap.factory.InstallerImage(snap.schematicIDs[""].id, cfg.Input.TalosVersion, "metal")
	}
	return cfg, err
}

// exampleSecrets reuses the secrets of an existing cluster, because generating secrets is slow. Configs rendered with them are discarded.
func (ls *Layers) exampleSecrets(snap *snapshot, version string) ([]byte, error) {
	for _, id := range slices.Sorted(maps.Keys(snap.Clusters)) {
		return snap.Clusters[id].Secrets, nil
	}
	return ls.throwaway.get(version)
}

// allLayerVariables merges the user-defined variables of all layers, because a future user of a config may have any of them.
func (snap *snapshot) allLayerVariables() map[string]string {
	all := map[string]string{}
	for _, l := range snap.Layers("") {
		for name, value := range l.Variables {
			all[name] = cmp.Or(all[name], value)
		}
	}
	return all
}
