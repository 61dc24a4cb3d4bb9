package operation

import (
	"context"
	"encoding/json"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// placeLook is how often it is looked whether another control plane is back.
const placeLook = 5 * time.Second

// TakePlace gives an operation the one place of its cluster for a control plane that is away. It has it until it is over. One that ended
// before its control plane was back leaves a hole in etcd, for which the next one waits: see AwaitTurn.
func (o *Runner) TakePlace(ctx context.Context, run *workflow.Run, cluster fleet.Cluster) error {
	taken := "another control plane of " + cluster.Name + " to be back"
	return o.takeOnly(ctx, run, "control-plane-away."+cluster.ID, taken, func(last fleet.Operation) error {
		goes, err := o.stillGoes(ctx, last)
		if err == nil && goes {
			return workflow.Wait(taken, o.Paced(placeLook))
		}
		return err
	})
}

// stillGoes says of an operation that is over whether its control plane is still about to go: it may have been cancelled right after its
// order.
func (o *Runner) stillGoes(ctx context.Context, op fleet.Operation) (bool, error) {
	var ended EndedBoot
	data, err := o.Store.OperationValue(ctx, op.ID, EndedBootKey)
	if err != nil || len(data) == 0 {
		return false, err
	}
	if err := json.Unmarshal(data, &ended); err != nil {
		return false, err
	}
	if ended.Before == "" || o.Now().After(ended.Ordered.Add(o.Paced(endsWithin))) {
		return false, nil
	}
	s, err := o.Store.Server(ctx, op.ServerID)
	if fleet.KindOf(err) == fleet.NotFound {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	boot, silent := o.BootID(ctx, s)
	return silent == nil && boot == ended.Before, nil
}

// EndedBoot is what is remembered of an order that ends the boot of a node, under EndedBootKey.
type EndedBoot struct {
	Before  string    `json:"before,omitempty"` // id of the boot that was to end; "" if the node did not say
	Ordered time.Time `json:"ordered,omitzero"` // just before the order that ends it
}

// EndedBootKey is the value of an operation that has its EndedBoot.
const EndedBootKey = "away"

// endsWithin is how long a node may run on that was told to stop: its pods have some minutes.
const endsWithin = 5 * time.Minute

// BootID is that of the boot that a node runs since.
func (o *Runner) BootID(ctx context.Context, s fleet.Server) (id string, err error) {
	node, err := o.OwnNode(ctx, s)
	if err != nil {
		return "", err
	}
	defer node.Close()
	err = talos.Look(ctx, func(ctx context.Context) error {
		id, err = node.BootID(ctx)
		return err
	})
	return id, err
}
