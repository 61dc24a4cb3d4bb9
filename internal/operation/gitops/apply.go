package gitops

import (
	"context"
	"errors"
	"maps"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/operation/nodepool"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Result describes what applying files does.
type Result struct {
	client.FleetPlan // without Configs
	MachineConfigs   patches.Plan
}

// Plan returns what Apply would do. Mistakes in the files are refusals in the plan, not errors. It saves nothing, and sends
// no test message.
func (f *Files) Plan(ctx context.Context, r client.FleetFiles) (Result, error) {
	for attempt := 1; ; attempt++ {
		a, err := f.stageFiles(ctx, "", r)
		if err != nil {
			return Result{}, err
		}
		if len(a.refusals) == 0 && len(a.plan.Changes) > 0 {
			err = a.tryWrites(ctx)
		}
		if !errors.Is(err, store.ErrStale) || attempt == maxApplyAttempts {
			return a.result(), err
		}
	}
}

// maxApplyAttempts limits how often files are planned again because records changed meanwhile.
const maxApplyAttempts = 4

// Apply changes the records to what the files say, in one transaction. It touches no node. The error is fleetfile.Problems if
// the files are refused, and store.ErrStale if the plan no longer has the request's fingerprint.
func (f *Files) Apply(ctx context.Context, actor string, r client.FleetFiles) (Result, error) {
	return saveStaged(ctx, func() (*applier, error) { return f.stageFiles(ctx, actor, r) })
}

// saveStaged saves what stage returns. It stages again if the records have changed meanwhile.
func saveStaged(ctx context.Context, stage func() (*applier, error)) (Result, error) {
	tested := false
	for attempt := 1; ; attempt++ {
		a, err := stage()
		switch {
		case err != nil:
			return Result{}, err
		case len(a.refusals) > 0:
			return a.result(), a.refusals
		case a.request.Fingerprint != "" && a.request.Fingerprint != a.plan.Fingerprint:
			return a.result(), store.ErrStale
		}

		if err := rights.Check(ctx, rights.Level{Role: rights.Administrator, Secrets: a.needsSecrets}); err != nil {
			return Result{}, err
		}
		if err := a.checkConsent(); err != nil {
			return Result{}, err
		}
		for _, edit := range a.addonEdits {
			if err := edit.Authorize(ctx); err != nil {
				return Result{}, err
			}
		}
		if len(a.tests) > 0 && !tested {
			if err = a.tryWrites(ctx); err == nil && len(a.refusals) == 0 {
				a.runTests(ctx)
				tested = true
			}
			if len(a.refusals) > 0 {
				return a.result(), a.refusals
			}
		}
		if err == nil {
			err = a.save(ctx)
		}
		if !errors.Is(err, store.ErrStale) || attempt == maxApplyAttempts {
			return a.result(), err
		}
	}
}

// applier changes a copy of the records to what files say, and collects the writes that do the same in the store.
type applier struct {
	*Files
	actor    string
	request  client.FleetFiles
	secrets  map[string]string // that the files define
	imported *Import           // nil for files

	before, after *fleetState
	redact        func(fleet.Contents) fleet.Contents

	sources map[string]fleetfile.Source // of the documents, by the ID of their record
	changed map[string]bool             // IDs of the records that the plan compares: staged without a refusal, or pruned
	current fleetfile.Source            // the document that is being staged

	needsSecrets bool // it sets the secrets or add-ons of a cluster, or the key with which its backups can be read

	importedClusters  []string // names of the new clusters that come with their secrets
	poolPlans         []*nodepool.Plan
	creations         []creation // of Cloud clusters
	controlPlanePlans []controlPlanePlan
	implied           map[string][]string           // by cluster ID; see impliedParts
	pending           map[string]client.FieldChange // by cluster name: work that changes no document
	addonEdits        []*manage.AddonEdit           // in the order of plan.Addons
	monthly           fleet.Price                   // of the node pools and control planes whose cost needs confirmation

	writes []fileWrite
	tests  []fileTest
	trial  *patches.Trial

	refusals, warnings fleetfile.Problems
	plan               Result
}

// fileWrite is one step of the transaction. It may run more than once.
type fileWrite struct {
	at fleetfile.Position
	do func(ctx context.Context, e *store.Edit) error
}

// fileTest tries a new setting on an external system. It has effects there, so a plan leaves it out.
type fileTest struct {
	at fleetfile.Position
	do func(ctx context.Context) error
}

func (f *Files) newApplier(actor string) *applier {
	return &applier{
		Files: f, actor: actor, secrets: map[string]string{}, sources: map[string]fleetfile.Source{}, changed: map[string]bool{},
		implied: map[string][]string{}, pending: map[string]client.FieldChange{},
	}
}

// stageFiles reads the files and plans their apply.
func (f *Files) stageFiles(ctx context.Context, actor string, r client.FleetFiles) (*applier, error) {
	a := f.newApplier(actor)
	a.request = r
	docs, err := fleetfile.Read(ctx, r.Files)
	if err != nil {
		return a, a.refuseIfProblem(err)
	}
	if len(docs.Accounts)+len(docs.Schematics)+len(docs.Configs)+len(docs.Clusters)+len(docs.Rules)+len(docs.Servers)+len(docs.WorkerGroups)+len(docs.Notifiers) == 0 {
		a.refuse(fleetfile.Position{}, fleet.Errorf(fleet.Invalid, "the files contain only secrets").WithHint("add the files that refer to them"))
		return a, nil
	}
	for _, doc := range docs.Secrets {
		maps.Copy(a.secrets, doc.Values)
	}
	return a, a.stageDocuments(ctx, docs)
}

func (a *applier) stageDocuments(ctx context.Context, docs fleetfile.Fleet) (err error) {
	if a.before, err = a.loadState(ctx); err != nil {
		return err
	}
	a.after, a.redact = a.before.clone(), a.m.ContentsRedactor(a.before.Records)

	stageEach(ctx, a, docs.Accounts, a.stageAccount)
	if len(a.refusals) > 0 { // every server of such an account would be unknown
		return ctx.Err()
	}
	stageEach(ctx, a, docs.Schematics, a.stageSchematic)
	stageEach(ctx, a, docs.Configs, a.stageConfig)
	a.completeFromBackups(docs.Clusters)
	a.stageClusters(ctx, docs.Clusters)
	if a.refuseRenamedClusters(docs.Servers) { // every server would be refused, too
		return ctx.Err()
	}
	a.stageServers(ctx, a.withoutDeletedServers(docs.Servers, docs.WorkerGroups))
	if len(a.refusals) == 0 {
		stageEach(ctx, a, docs.Clusters, func(ctx context.Context, doc fleetfile.Cluster) (string, error) {
			return a.stageCloud(ctx, doc, docs)
		})
	}
	stageEach(ctx, a, docs.WorkerGroups, a.stageGroup)
	a.stageRules(ctx, docs.Rules)
	stageEach(ctx, a, docs.Notifiers, a.stageNotifier)
	if len(a.refusals) == 0 {
		stageEach(ctx, a, docs.Clusters, a.stageAddons)
	}
	if a.imported == nil {
		a.stageAbsent(ctx)
	} else {
		a.after.parts = a.before.parts // no file defines these records, so none may prune them
	}
	a.planRules()

	if len(a.refusals) == 0 {
		a.checkImages(ctx)
		a.checkNewClusters(ctx, docs.Clusters)
		a.checkCopies(docs.Clusters)
		if err := a.planMachineConfigs(ctx); err != nil {
			return err
		}
	}
	if len(a.refusals) == 0 {
		a.checkPurchases(ctx)
	}
	a.planRecords()
	return ctx.Err()
}

// stageEach stages documents of one kind, and collects their refusals. stage returns the ID of the document's record.
func stageEach[D interface{ Origin() fleetfile.Source }](ctx context.Context, a *applier, docs []D, stage func(context.Context, D) (string, error)) {
	for _, doc := range docs {
		if ctx.Err() != nil {
			return
		}
		a.current = doc.Origin()
		id, err := stage(ctx, doc)
		if err == nil {
			a.changed[id] = true
			continue
		}
		var path string
		if f, ok := errors.AsType[fleetfile.FieldError](err); ok {
			path, err = f.Path, f.Err
		}
		a.refuse(a.current.At(path), err)
	}
}

func (a *applier) refuse(at fleetfile.Position, err error) {
	a.refusals = append(a.refusals, fleetfile.Problem{At: at, Err: err})
}

// refuseIfProblem adds the problems in err to the refusals. It returns any other error.
func (a *applier) refuseIfProblem(err error) error {
	problems, ok := errors.AsType[fleetfile.Problems](err)
	if !ok {
		return err
	}
	a.refusals = append(a.refusals, problems...)
	return nil
}

// warn adds a warning about a field of the current document.
func (a *applier) warn(path string, err error) {
	a.warnings = append(a.warnings, fleetfile.Problem{At: a.current.At(path), Err: err})
}

// resolve returns the text of a value in the current document. A secret that the files do not define keeps the stored text.
func (a *applier) resolve(path string, v fleetfile.Value, stored string) (string, error) {
	if v.Secret == "" {
		return v.Text, nil
	}
	if text, defined := a.secrets[v.Secret]; defined {
		return text, nil
	}
	if stored == "" {
		return "", fleetfile.AtField(path, fleet.Errorf(fleet.Invalid, "secret %s is neither in the files nor stored in the manager", v.Secret).
			WithHint("add the secrets file; export and import write it with --seal"))
	}
	if len(a.secrets) > 0 {
		a.warn(path, fleet.Errorf(fleet.Invalid, "secret %s is not in the files, so the stored value is kept", v.Secret))
	}
	return stored, nil
}

// resolveRequired is like resolve for a secret that has no default, so that it also stays if the field is left out.
func (a *applier) resolveRequired(path string, v fleetfile.Value, stored string) (string, error) {
	if v == (fleetfile.Value{}) {
		return stored, nil
	}
	return a.resolve(path, v, stored)
}

// addWrite adds a write for the current document.
func (a *applier) addWrite(do func(ctx context.Context, e *store.Edit) error) {
	a.writes = append(a.writes, fileWrite{a.current.At(""), do})
}

// addEvent adds an event about a write for the current document.
func (a *applier) addEvent(verb, subject, id, text string) {
	text += " (" + a.current.At("").String() + ")"
	a.addWrite(func(ctx context.Context, e *store.Edit) error { return e.Audit(ctx, a.actor, verb, subject, id, text) })
}

// tryWrites adds the refusals that only the database knows, such as an address that is taken. It saves nothing.
func (a *applier) tryWrites(ctx context.Context) error {
	return a.refuseIfProblem(a.m.Store.TryEdit(ctx, "plan files", func(e *store.Edit) error { return a.write(ctx, e) }))
}

func (a *applier) runTests(ctx context.Context) {
	for _, t := range a.tests {
		if err := t.do(ctx); err != nil {
			a.refuse(t.at, err)
		}
	}
}

// write performs the writes. If the store refuses one, the error is fleetfile.Problems.
func (a *applier) write(ctx context.Context, e *store.Edit) error {
	for _, w := range a.writes {
		err := w.do(ctx, e)
		if _, refused := errors.AsType[*fleet.Error](err); refused && !errors.Is(err, store.ErrStale) {
			return fleetfile.Problems{{At: w.at, Err: err}}
		}
		if err != nil {
			return err
		}
	}
	return a.trial.WriteLayers(ctx, e, a.actor, func(id string) string {
		if source, ok := a.sources[id]; ok {
			return source.At("").String()
		}
		return prunedReason
	})
}
