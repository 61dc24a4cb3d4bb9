package resources

import (
	"context"
	"fmt"
	"reflect"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/typed"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/siderolabs/talos/pkg/machinery/config"
)

// ownedResource is a resource plus the controller that owns it on a real node.
type ownedResource struct {
	resource.Resource
	owner    string
	provider config.Provider // set for a machine config
}

func (o ownedResource) key() resourceKey {
	m := o.Metadata()
	return resourceKey{m.Namespace(), m.Type(), m.ID()}
}

// desiredResources collects the resources that should exist, in creation order.
type desiredResources struct{ all []ownedResource }

func (d *desiredResources) add(owner string, r resource.Resource) {
	d.all = append(d.all, ownedResource{Resource: r, owner: owner})
}

func withSpec[T typed.DeepCopyable[T], E typed.Extension](r *typed.Resource[T, E], spec T) *typed.Resource[T, E] {
	*r.TypedSpec() = spec
	return r
}

// Apply creates, updates and destroys resources to match v. It leaves resources alone that it did not create.
func (s *Store) Apply(ctx context.Context, v View) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.bootFilesystemUUIDs == nil && v.Machine != nil {
		s.bootFilesystemUUIDs = filesystemUUIDs(v.Machine)
	}
	v.bootFilesystemUUIDs = s.bootFilesystemUUIDs

	want := v.buildResources()
	keep := make(map[resourceKey]bool, len(want.all))
	for _, o := range want.all {
		keep[o.key()] = true
		if err := s.createOrUpdate(ctx, o); err != nil {
			return fmt.Errorf("%s(%s): %w", o.Metadata().Type(), o.Metadata().ID(), err)
		}
	}
	for key, o := range s.applied {
		if keep[key] {
			continue
		}
		if err := s.state.Destroy(ctx, o.Metadata(), state.WithDestroyOwner(o.owner)); err != nil {
			return fmt.Errorf("%s(%s): %w", key.kind, key.id, err)
		}
		delete(s.applied, key)
	}
	return nil
}

// createOrUpdate writes a resource, unless it is unchanged since the last Apply.
func (s *Store) createOrUpdate(ctx context.Context, o ownedResource) error {
	old, exists := s.applied[o.key()]
	if exists && equalResources(old, o) {
		return nil
	}
	if exists {
		o.Metadata().SetVersion(old.Metadata().Version())
		if err := o.Metadata().SetOwner(o.owner); err != nil {
			return err
		}
		if err := s.state.Update(ctx, o.Resource, state.WithUpdateOwner(o.owner)); err != nil {
			return err
		}
	} else if err := s.state.Create(ctx, o.Resource, state.WithCreateOwner(o.owner)); err != nil {
		return err
	}
	o.Resource = o.DeepCopy() // the view's maps and slices belong to the node
	s.applied[o.key()] = o
	return nil
}

// equalResources compares the parts that a watcher sees. Machine configs are compared by provider identity, not by text, because
// a real node bumps both resources' versions even when an unchanged config is applied.
func equalResources(a, b ownedResource) bool {
	if a.provider != nil || b.provider != nil {
		return a.provider == b.provider
	}
	return a.Metadata().Labels().Equal(*b.Metadata().Labels()) && reflect.DeepEqual(a.Spec(), b.Spec())
}
