package machineconfig

import (
	"context"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/generate"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/siderolabs/talos/pkg/machinery/config/types/k8s"
	"github.com/siderolabs/talos/pkg/machinery/config/types/meta"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/incoming"
	"github.com/talos-manager/talos-manager/internal/machineconfig/schema"
)

// A renderer renders configs and caches what they share: parsed secrets bundles, the generated base config of each cluster role,
// and parsed patches. Cached values are keyed by their whole input and are immutable.
type renderer struct {
	bundles     *lru[Key, *secrets.Bundle]
	bases       *lru[baseKey, *baseConfig]
	patches     *lru[patchKey, checkedPatch]
	culprits    *lru[blameKey, patchLocation]
	ingress     *lru[string, []*sharedDocument] // by hash
	searchLimit int                             // bytes of patch text that one search for a culprit may parse
}

// Cache limits of a renderer, about 32 MB in total.
const (
	maxCachedBundles     = 256
	maxCachedIngress     = 128
	maxCachedBases       = 512     // about 30 KB each
	maxCachedPatchBytes  = 4 << 20 // patch text; about four times as large when parsed
	maxCulpritCacheBytes = 1 << 20 // text of the patches that cause problems
)

func newRenderer() *renderer {
	return &renderer{
		newLRU[Key, *secrets.Bundle](maxCachedBundles), newLRU[baseKey, *baseConfig](maxCachedBases), newLRU[patchKey, checkedPatch](maxCachedPatchBytes),
		newLRU[blameKey, patchLocation](maxCulpritCacheBytes), newLRU[string, []*sharedDocument](maxCachedIngress), maxSearchBytes,
	}
}

// baseKey holds all inputs of Talos' config generator.
type baseKey struct {
	secrets                              Key
	cluster, endpoint, talos, kubernetes string
	issuer                               string
	role                                 fleet.Role
	image, disk                          string
}

// baseConfig is the config that Talos generates for a cluster role, before any patch.
type baseConfig struct {
	documents []*sharedDocument
	memo      encodeMemo
}

// patchKey holds all inputs for parsing a patch.
type patchKey struct {
	text, talos string
	stored      bool
}

// checkedPatch is the result of parsing and linting a patch.
type checkedPatch struct {
	*parsedPatch
	err      error
	warnings []schema.Finding // about values only; Lint reports deprecated fields and other forms
}

// rendering holds the state of one Render call.
type rendering struct {
	*renderer
	in               *Input
	node             *Node // the node to check against; nil checks only the config
	contract         *config.VersionContract
	base             *baseConfig
	steps            []step            // built-in patches, user patches, then steps that resolve conflicts with them
	numPrePatchSteps int               // number of built-in steps before the user's patches
	legacyOverrides  map[string]string // kinds of documents that a patch replaces with v1alpha1 sections, and that patch
	searchedBytes    int               // patch text parsed so far in the search for a culprit

	substitutedNew, substitutedStored int // bytes that variables add to the patches
}

func (rd *renderer) newRendering(in *Input, secretsHash Key) (*rendering, error) {
	r := &rendering{renderer: rd, in: in}
	if err := r.prepare(secretsHash); err != nil {
		return nil, fleet.Errorf(fleet.Invalid, "server %s: %s", in.Server, err.Error()).WithHint("%s", fleet.AdviceOf(err))
	}
	return r, nil
}

func (r *rendering) prepare(secrets Key) (err error) {
	in := r.in
	if err := CheckVersions(in.TalosVersion, in.KubernetesVersion); err != nil {
		return err
	}
	contract, err := parseContract(in.formVersion())
	if err != nil {
		return err
	}

	r.contract = contract
	if r.base, err = r.loadBase(in, secrets, contract); err != nil {
		return err
	}
	r.steps = in.prePatchSteps(contract)

	if text := in.ephemeralVolumePatch(); text != "" {
		if _, known := schema.LookupField("VolumeConfig", "", in.TalosVersion); !known {
			return fleet.Errorf(fleet.Invalid, "Talos %s does not support EPHEMERAL on a separate disk", in.TalosVersion).
				WithHint("use Talos v1.8 or newer, or clear the EPHEMERAL disk in the server's assignment")
		}
		r.steps = append(r.steps, r.newUserStep(Patch{Name: BuiltinPatchPrefix + "EPHEMERAL disk", Text: text}, nil))
	}

	r.numPrePatchSteps = len(r.steps)
	variables := in.Variables.withInput(in)
	for _, p := range in.Patches {
		r.steps = append(r.steps, r.newUserStep(p, variables))
	}

	r.legacyOverrides = findLegacyOverrides(r.steps)
	r.steps = append(r.steps, in.postPatchSteps(contract)...)
	if in.Ingress.Hash != "" {
		r.steps = append(r.steps, step{name: BuiltinPatchPrefix + "firewall", apply: r.addIngress})
	}
	return nil
}

// formVersion returns the Talos version whose documents the config uses. It is never newer than the version that the node runs.
func (in *Input) formVersion() string {
	if in.Form == "" || fleet.IsNewerMinor(in.Form, in.TalosVersion) {
		return in.TalosVersion
	}
	return in.Form
}

func (rd *renderer) render(in *Input, secretsHash Key) ([]byte, error) {
	r, err := rd.renderContext(context.Background(), in, secretsHash, false)
	return r.text, err
}

type renderResult struct {
	key    Key // hash of the input; set by the cache
	text   []byte
	config config.Provider // nil if the text comes from the cache
}

// renderContext renders a config. If the config is rejected, it searches for the cause until ctx ends; with quick set, it
// returns ErrNotDiagnosed instead.
func (rd *renderer) renderContext(ctx context.Context, in *Input, secretsHash Key, quick bool) (result renderResult, err error) {
	run, err := rd.newRendering(in, secretsHash)
	if err != nil {
		return result, err
	}
	d := run.baseDocuments()
	for i, s := range run.steps {
		if err := ctx.Err(); err != nil {
			return result, err
		}
		if err := s.apply(d); err != nil {
			return result, run.diagnoseStepError(ctx, quick, i, err)
		}
	}

	if result.config, err = d.toProvider(); err != nil {
		return result, run.diagnoseStepError(ctx, quick, len(run.steps)-1, err)
	}
	if !in.SkipValidation && !run.passesFastValidation(d) {
		if problems := run.problems(result.config); len(problems) > 0 {
			return result, run.diagnoseProblems(ctx, quick, problems)
		}
	}
	result.text, err = d.encode()
	return result, err
}

// baseDocuments returns a copy-on-write view of the generated config.
func (r *rendering) baseDocuments() *documents {
	d := &documents{list: make([]document, len(r.base.documents), len(r.base.documents)+8), memo: &r.base.memo, unchecked: r.in.SkipValidation}
	for i, e := range r.base.documents {
		d.list[i] = document{Document: e.document, shared: e}
	}
	return d
}

// userPatch is a user's patch with the variables of one rendering.
type userPatch struct {
	Patch
	variables    Variables
	parsed       checkedPatch
	talosVersion string
}

func (r *rendering) newUserStep(p Patch, v Variables) step {
	u := &userPatch{Patch: p, variables: v, parsed: r.loadPatch(p), talosVersion: r.in.TalosVersion}
	if u.parsed.err == nil {
		u.parsed.err = r.countVariables(u)
	}
	return step{name: p.Name, user: u, apply: func(d *documents) error {
		expanded, err := u.expand()
		if err != nil {
			return err
		}
		d.copies.stored = r.in.StoredPatches[p.Name]
		return r.applyPatch(expanded, d)
	}}
}

func (u *userPatch) expand() (*expandedPatch, error) {
	if u.parsed.err != nil {
		return nil, u.parsed.err
	}
	expanded, err := u.parsed.expand(u.variables)
	if err != nil || u.parsed.static != nil || expanded.ops != nil || !fleet.IsNewerMinor(NewestTalos(), u.talosVersion) {
		return expanded, err
	}
	return expanded, firstFatalFinding(schema.LintNodes(expanded.nodes, u.talosVersion), nil) // the variables' values have not been linted yet
}

// loadPatch parses and lints a patch, and caches the result.
func (r *rendering) loadPatch(p Patch) checkedPatch {
	text := p.Text
	key := patchKey{text, r.in.TalosVersion, r.in.StoredPatches[p.Name]}
	if c, ok := r.patches.get(key); ok {
		return c
	}
	var c checkedPatch
	if !key.stored {
		if c.err = CheckLimits(text); c.err != nil {
			return c
		}
	}
	c.parsedPatch, c.err = parsePatch(text)
	if c.parsedPatch != nil && (c.err == nil || !c.isJSONPatch()) { // a JSON patch error is already specific
		found := schema.Lint([]byte(text), r.in.TalosVersion)
		c.err = firstFatalFinding(found, c.err)
		c.warnings = slices.DeleteFunc(found, func(f schema.Finding) bool {
			return isError(f) || f.Problem != schema.WrongValue && f.Problem != schema.WrongType
		})
	}
	if err := incoming.CheckConfigFileType([]byte(text)); err != nil {
		c.err = err
	}
	r.patches.put(key, c, int64(len(text))+entryOverhead)
	return c
}

// loadBase generates the unpatched config for in, and caches it.
func (rd *renderer) loadBase(in *Input, secrets Key, contract *config.VersionContract) (*baseConfig, error) {
	key := baseKey{
		secrets: secrets, cluster: in.ClusterName, endpoint: in.Endpoint, issuer: in.Issuer, talos: contract.String(),
		kubernetes: in.KubernetesVersion, role: in.Role, image: in.InstallImage, disk: in.fallbackDisk(),
	}
	if b, ok := rd.bases.get(key); ok {
		return b, nil
	}

	bundle, err := rd.cachedBundle(key.secrets, in.Secrets)
	if err != nil {
		return nil, err
	}
	p, err := in.generate(bundle, contract)
	if err != nil {
		return nil, fleet.Errorf(fleet.Invalid, "cluster %s: %w", in.ClusterName, err)
	}

	b := &baseConfig{}
	for _, d := range p.Documents() {
		b.documents = append(b.documents, &sharedDocument{
			document: d,
			text:     sync.OnceValues(func() ([]byte, error) { return b.memo.encodeDoc(d) }),
			valid:    sync.OnceValue(func() bool { return isValidDocument(d) }),
		})
	}
	rd.bases.put(key, b, 1)

	return b, nil
}

func (in *Input) generate(bundle *secrets.Bundle, contract *config.VersionContract) (config.Provider, error) {
	input, err := generate.NewInput(in.ClusterName, in.Endpoint, strings.TrimPrefix(in.KubernetesVersion, "v"),
		generate.WithVersionContract(contract),
		generate.WithSecretsBundle(bundle),
		generate.WithInstallImage(in.InstallImage),
		generate.WithInstallDisk(in.fallbackDisk()),
		generate.WithSkipUnattendedInstallConfig(true), // the image is already on the disk
	)
	if err != nil {
		return nil, err
	}

	generated, err := input.Config(machineType(in.Role))
	if err != nil {
		return nil, err
	}
	restoreAESCBCKey(generated, bundle)

	if in.Issuer == "" {
		return generated, nil
	}
	issuer, err := url.Parse(in.Issuer)
	if err != nil {
		return nil, err
	}

	for _, d := range generated.Documents() {
		if accounts, ok := d.(*k8s.KubeServiceAccountConfigV1Alpha1); ok {
			accounts.ServiceIssuer.IssuerURL = meta.URL{URL: issuer}
		}
	}
	return generated, nil
}

// fallbackDisk returns the most common device name if the install disk has no identity to select it by, and "" otherwise.
func (in *Input) fallbackDisk() string {
	if in.InstallDisk == "" {
		return "/dev/sda"
	}
	return ""
}

func (rd *renderer) cachedBundle(key Key, text []byte) (*secrets.Bundle, error) {
	if b, ok := rd.bundles.get(key); ok {
		return b, nil
	}
	b, err := loadBundle(text)
	if err == nil {
		rd.bundles.put(key, b, 1)
	}
	return b, err
}

func machineType(r fleet.Role) machine.Type {
	if r == fleet.ControlPlane {
		return machine.TypeControlPlane
	}
	return machine.TypeWorker
}
