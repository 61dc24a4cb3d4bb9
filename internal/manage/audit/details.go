package audit

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Show returns one entry. The log has only the revisions of a layer; Show adds what differs between them, with secrets hidden.
func Show(ctx context.Context, layers *patches.Layers, seq int64) (client.AuditEntry, error) {
	found, err := layers.Store.AuditEntries(ctx, store.AuditFilter{After: seq - 1, OldestFirst: true, Limit: 1})
	if err != nil {
		return client.AuditEntry{}, err
	}
	if len(found) == 0 || found[0].Seq != seq {
		return client.AuditEntry{}, fleet.Errorf(fleet.NotFound, "the audit log has no entry %d", seq)
	}

	e := toWire(found[0])
	for _, c := range found[0].Changes {
		if c.Field != store.AuditRevision && c.Field != store.AuditDraft || c.After == "" {
			continue
		}
		changes, err := compareRevisions(ctx, layers, c.Before, c.After)
		if err != nil {
			return e, err
		}
		e.Changes = append(e.Changes, changes...)
	}
	return e, nil
}

// compareRevisions takes "" for a layer that was never saved. It also works if the layer's owner is gone.
func compareRevisions(ctx context.Context, layers *patches.Layers, from, to string) (changes []client.AuditChange, err error) {
	var before fleet.Contents
	if from != "" {
		if before, err = layers.Store.RevisionContents(ctx, from); err != nil {
			return nil, err
		}
	}
	after, err := layers.Store.RevisionContents(ctx, to)
	if err != nil {
		return nil, err
	}

	wholeBefore, wholeAfter := contentFields(before), contentFields(after) // so that a change of only a secret is listed
	if _, err := layers.RedactContents(ctx, &before, &after); err != nil {
		return nil, err
	}
	shownBefore, shownAfter := contentFields(before), contentFields(after)

	all := maps.Clone(wholeBefore)
	maps.Copy(all, wholeAfter)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if wholeBefore[name] != wholeAfter[name] {
			changes = append(changes, client.AuditChange{Field: name, Before: shownBefore[name], After: shownAfter[name]})
		}
	}
	return changes, nil
}

func contentFields(c fleet.Contents) map[string]string {
	fields := map[string]string{"installer image": c.InstallImage, "kubernetes version": c.KubernetesVersion, "kubespan": strconv.FormatBool(c.KubeSpan)}
	for i, p := range c.Patches {
		fields["patch "+p.Name] = p.Text
		fields[fmt.Sprintf("patch %s position", p.Name)] = patches.DescribePosition(i, p)
	}
	for name, value := range c.Variables {
		fields["variable "+name] = value
	}
	return fields
}
