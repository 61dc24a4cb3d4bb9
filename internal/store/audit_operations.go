package store

import (
	"cmp"
	"context"
	"fmt"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// operationAudit is what the audit log needs after an operation's request has ended, and its target may be deleted.
type operationAudit struct {
	fleet.Requester
	Target  string `json:"target"`
	Cluster string `json:"cluster,omitempty"`
}

type requesterKey struct{}

// WithRequester returns a context whose new operations are attributed to an earlier request.
func WithRequester(ctx context.Context, by fleet.Requester) context.Context {
	return context.WithValue(ctx, requesterKey{}, by)
}

// RequesterOf returns the user behind ctx, with the approval that the request has.
func RequesterOf(ctx context.Context) fleet.Requester {
	by, _ := ctx.Value(requesterKey{}).(fleet.Requester)
	if c := rights.CallerOf(ctx); c != nil {
		by = fleet.Requester{Person: c.Person, PersonID: c.PersonID, Token: c.Token}
		by.Mark, _ = ctx.Value(auditMarkKey{}).(string)
	}
	return by
}

// AuditRequested writes the event and the audit entry for the request of op. options must hold no secrets.
func (s *Store) AuditRequested(ctx context.Context, op fleet.Operation, options map[string]string, text string) error {
	e := fleet.Event{Actor: op.Actor, Verb: op.Kind, Text: text}
	e.Subject, e.TargetID = targetOf(op)
	for name, value := range options {
		options[name] = shorten(value, maxAuditText)
	}
	return s.write(ctx, "write event "+e.Verb, func(t *tx) error {
		if err := s.insertEvent(ctx, t, &e); err != nil {
			return err
		}
		entry := entryOf(&e)
		entry.Operation, entry.Outcome, entry.Options = op.ID, "requested", options
		return s.addAuditEntry(ctx, t, entry)
	})
}

// auditOutcome adds the entry for the end of an operation, unless it is part of another. It omits the error, which may quote secrets.
func (s *Store) auditOutcome(ctx context.Context, t *tx, id string) error {
	found, err := selectAll(ctx, t, operationColumns, `operations WHERE id = $1 AND parent_id = ''`, id)
	if err != nil || len(found) == 0 {
		return err
	}
	op := found[0]
	a, err := t.readOperationAudit(ctx, id)
	if err != nil {
		return err
	}

	e := AuditEntry{
		Person: op.Actor, Action: "operation.end", Outcome: string(op.State), Kind: "operation", ObjectID: id,
		Object: op.Kind + " of " + cmp.Or(a.Target, op.ServerID, op.ClusterID), ClusterID: op.ClusterID, Cluster: a.Cluster,
	}
	switch e.Text = e.Object; {
	case op.State != fleet.Succeeded && op.Step != "":
		e.Text += fmt.Sprintf(", at %q", op.Step)
	case op.Outcome != "":
		e.Text += ": " + op.Outcome
	}
	return s.addAuditEntry(ctx, t, e)
}

// attributeToOperation links an entry to its operation. Steps know only an actor, which may be a token, so it adds the user.
func (t *tx) attributeToOperation(ctx context.Context, e *AuditEntry) error {
	if e.Kind == "operation" {
		e.Operation = e.ObjectID
	}
	e.Operation = cmp.Or(e.Operation, workflow.OperationID(ctx))
	if e.Operation == "" || rights.CallerOf(ctx) != nil {
		return nil
	}
	a, err := t.readOperationAudit(ctx, e.Operation)
	if e.Person == cmp.Or(a.Token, a.Person) {
		e.Person, e.PersonID, e.Token, e.Mark = a.Person, a.PersonID, a.Token, a.Mark
	}
	return err
}

// recordRequester stores who requested a new operation. One that a step starts inherits that.
func (t *tx) recordRequester(ctx context.Context, op fleet.Operation) error {
	names := AuditEntry{ClusterID: op.ClusterID}
	names.Kind, names.ObjectID = targetOf(op)
	if err := findAuditObject(ctx, t, &names); err != nil {
		return err
	}
	parent, err := t.readOperationAudit(ctx, workflow.OperationID(ctx))
	if err != nil {
		return err
	}
	by := cmp.Or(RequesterOf(ctx), parent.Requester)
	return t.writeOperationAudit(ctx, op.ID, operationAudit{Requester: by, Target: names.Object, Cluster: names.Cluster})
}

// recordApproval keeps the audit mark of ctx, if it has one, for the operation's later entries.
func (t *tx) recordApproval(ctx context.Context, id string) error {
	mark := RequesterOf(ctx).Mark
	if mark == "" {
		return nil
	}
	a, err := t.readOperationAudit(ctx, id)
	if err != nil {
		return err
	}
	a.Mark = mark
	return t.writeOperationAudit(ctx, id, a)
}

// readOperationAudit returns the zero value if there is no such operation, or an earlier release created it.
func (t *tx) readOperationAudit(ctx context.Context, id string) (a operationAudit, err error) {
	err = t.QueryRowContext(ctx, `SELECT MAX(audit) FROM operations WHERE id = $1`, id).Scan(jsonAdapter{&a})
	return a, err
}

func (t *tx) writeOperationAudit(ctx context.Context, id string, a operationAudit) error {
	_, err := t.ExecContext(ctx, `UPDATE operations SET audit = $2 WHERE id = $1`, id, mustJSON(a))
	return err
}

func targetOf(op fleet.Operation) (kind, id string) {
	if op.ServerID != "" {
		return "server", op.ServerID
	}
	return "cluster", op.ClusterID
}
