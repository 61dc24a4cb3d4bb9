package kube

import (
	"context"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// CloudResources identifies the Hetzner resources that a cluster's objects refer to.
type CloudResources struct {
	Services map[string]CloudService `json:"services,omitempty"` // by UID
	Volumes  []string                `json:"volumes,omitempty"`  // IDs at Hetzner
	Claims   map[string]string       `json:"claims,omitempty"`   // NAMESPACE/NAME by those IDs
}

// CloudService is a Service of type LoadBalancer.
type CloudService struct {
	Name string `json:"name"` // NAMESPACE/NAME
	// DefaultBalancer is the name that the cloud controller gives to its load balancer. It is "" if the Service chooses
	// a name, because the controller then adopts an existing load balancer of that name.
	DefaultBalancer string `json:"defaultBalancer,omitempty"`
}

// CloudResources reads all Services and PersistentVolumes.
func (c *Cluster) CloudResources(ctx context.Context) (CloudResources, error) {
	found := CloudResources{Services: map[string]CloudService{}, Claims: map[string]string{}}
	services, err := listAll[corev1.Service](ctx, c, "/api/v1/services")
	if err != nil {
		return found, err
	}
	for _, s := range services {
		if s.Spec.Type != corev1.ServiceTypeLoadBalancer {
			continue
		}
		service := CloudService{Name: s.Namespace + "/" + s.Name}
		if s.Annotations["load-balancer.hetzner.cloud/name"] == "" {
			// See DefaultLoadBalancerName in k8s.io/cloud-provider.
			service.DefaultBalancer = fmt.Sprintf("a%.31s", strings.ReplaceAll(string(s.UID), "-", ""))
		}
		found.Services[string(s.UID)] = service
	}

	volumes, err := listAll[corev1.PersistentVolume](ctx, c, "/api/v1/persistentvolumes")
	for _, v := range volumes {
		if csi := v.Spec.CSI; csi != nil && csi.Driver == hetznerCSIDriver {
			found.Volumes = append(found.Volumes, csi.VolumeHandle)
			if claim := v.Spec.ClaimRef; claim != nil {
				found.Claims[csi.VolumeHandle] = claim.Namespace + "/" + claim.Name
			}
		}
	}
	return found, err
}
