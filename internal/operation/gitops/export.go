package gitops

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/machineconfig/sops"
)

// Export returns the fleet as files. With recipients it adds the secrets, encrypted to them, and audits that.
func (f *Files) Export(ctx context.Context, actor string, r client.ExportRequest) (out client.Export, err error) {
	if len(r.Recipients) > 0 { // they include the credentials of accounts
		if err := rights.Check(ctx, rights.Level{Role: rights.Administrator, Secrets: true}); err != nil {
			return out, err
		}
	}
	st, err := f.loadState(ctx)
	if err != nil {
		return out, err
	}
	x := f.newExporter(st, st)
	x.sealed, x.intentOnly = len(r.Recipients) > 0, true
	out.Fleet = string(fleetfile.Write(x.documents(x.isExported)))
	if out.Notes, err = f.exportNotes(ctx, x); err != nil || !x.sealed {
		return out, err
	}

	secrets := fleetfile.Secrets{Header: fleetfile.Header{Name: "fleet"}, Values: map[string]string{}}
	for name, s := range x.secrets {
		secrets.Values[name] = s.value
	}
	sealed, err := sops.Encrypt(fleetfile.Write(fleetfile.Fleet{Secrets: []fleetfile.Secrets{secrets}}), fleetfile.SealedKeys, r.Recipients, f.m.Now())
	if err != nil {
		return client.Export{}, err
	}
	out.Secrets = string(sealed)

	text := fmt.Sprintf("exported the fleet's secrets, encrypted to %s", fleet.JoinTruncated(r.Recipients, 5))
	return out, f.m.Store.Audit(ctx, actor, "fleet.export", "settings", "", text)
}

// exportNotes names what the fleet has and files cannot hold.
func (f *Files) exportNotes(ctx context.Context, x *exporter) (notes []string, err error) {
	st, notes := x.fleetState, x.orderedServerNotes()
	uses, err := f.m.Store.ExtensionUses(ctx)
	if err != nil {
		return nil, err
	}
	extensions := map[string]bool{}
	for _, u := range uses {
		extensions[u.Extension.Name] = true
	}
	if len(extensions) > 0 {
		notes = append(notes, "custom extensions are not exported: "+fleet.JoinTruncated(slices.Sorted(maps.Keys(extensions)), 5)+
			". On another manager, reinstall them before an upgrade")
	}

	if slices.ContainsFunc(st.Layers(""), func(l fleet.Layer) bool { return l.Draft != "" }) {
		notes = append(notes, "patch drafts are not exported")
	}
	for _, c := range st.Clusters {
		if len(c.AcceptedSecrets) > 0 {
			notes = append(notes, "the CAs of cluster "+c.Name+" are being rotated: export again when that is done")
		}
	}
	for _, g := range st.groups {
		if len(g.Added) > 0 {
			notes = append(notes, "the export omits which servers were added to node pool "+st.groupName(g)+": on another manager, it orders all its workers")
		}
	}
	for _, limit := range f.m.LayersPastLimits(ctx, st.Records, slices.Collect(maps.Values(st.servers))) {
		notes = append(notes, limit+". This manager accepts the export, but a new one will refuse it. "+
			"Reduce the patch, for example by deploying bulk data with kubectl, Helm or Flux, and export again")
	}
	slices.Sort(notes)
	return notes, ctx.Err()
}
