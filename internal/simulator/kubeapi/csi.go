package kubeapi

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/hetznercloud/hcloud-go/v2/hcloud/schema"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	quantity "k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// This file simulates Hetzner's CSI driver with its sidecars. Every class waits for the first consumer.

const (
	csiImage         = "hcloud-csi-driver"
	csiDriverName    = "csi.hetzner.cloud"
	labelCSILocation = "csi.hetzner.cloud/location"
	minVolumeGB      = 10
)

// syncCloudVolumes drops Hetzner's errors, because the next tick tries again.
func (c *cluster) syncCloudVolumes() {
	client := c.findCloudClient(csiImage)
	if client == nil {
		return
	}
	servers := c.registerCSINodes()
	users := map[string]int64{} // server IDs by volume name
	for _, p := range listTyped[*corev1.Pod](c, pods, "") {
		m := servers[p.Spec.NodeName]
		if m == nil || isPodFinished(p) {
			continue
		}
		for _, claim := range c.cloudClaimsOf(p) {
			if claim.Spec.VolumeName == "" {
				c.provisionVolume(client, claim, m.Location)
			}
			users[volumeNameFor(claim)] = m.Number
		}
	}
	for _, v := range listTyped[*corev1.PersistentVolume](c, volumes, "") {
		if isCloudVolume(v) && v.Spec.ClaimRef != nil {
			c.syncCloudVolume(client, v, users[v.Name])
		}
	}
}

func isCloudVolume(v *corev1.PersistentVolume) bool {
	return v.Spec.CSI != nil && v.Spec.CSI.Driver == csiDriverName
}

func volumeNameFor(claim *corev1.PersistentVolumeClaim) string { return "pvc-" + string(claim.UID) }

// registerCSINodes labels the nodes that run the driver's node pod, and returns their servers by node name.
func (c *cluster) registerCSINodes() map[string]*world.Machine {
	servers := map[string]*world.Machine{}
	for _, p := range listTyped[*corev1.Pod](c, pods, "") {
		env := c.runningEnv(p, csiImage)
		n, exists := getTyped[*corev1.Node](c, nodes, "", p.Spec.NodeName)
		if isNodePod := env != nil && env["HCLOUD_TOKEN"] == ""; !isNodePod || !exists {
			continue
		}
		m := c.cloudServerOf(n.Name)
		if m == nil {
			continue
		}
		servers[n.Name] = m
		if n.Labels[labelCSILocation] == "" {
			updateTyped(c, nodes, n, func(n *corev1.Node) {
				metav1.SetMetaDataLabel(&n.ObjectMeta, labelCSILocation, m.Location)
			})
		}
	}
	return servers
}

// cloudServerOf returns the Cloud server of a node, or nil.
func (c *cluster) cloudServerOf(node string) *world.Machine {
	n, exists := getTyped[*corev1.Node](c, nodes, "", node)
	for _, m := range c.world.Machines() {
		if exists && m.Kind == world.Cloud && isMachineOf(m, n) {
			return m
		}
	}
	return nil
}

// cloudClaimsOf returns a pod's claims that belong to the driver.
func (c *cluster) cloudClaimsOf(p *corev1.Pod) (all []*corev1.PersistentVolumeClaim) {
	for _, v := range p.Spec.Volumes {
		if v.PersistentVolumeClaim == nil {
			continue
		}
		claim, ok := getTyped[*corev1.PersistentVolumeClaim](c, claims, p.Namespace, v.PersistentVolumeClaim.ClaimName)
		if ok && c.cloudClassOf(claim) != nil {
			all = append(all, claim)
		}
	}
	return all
}

func (c *cluster) cloudClassOf(claim *corev1.PersistentVolumeClaim) *storagev1.StorageClass {
	for _, class := range listTyped[*storagev1.StorageClass](c, storageClasses, "") {
		isChosen := class.Annotations["storageclass.kubernetes.io/is-default-class"] == "true"
		if name := claim.Spec.StorageClassName; name != nil {
			isChosen = *name == class.Name
		}
		if isChosen && class.Provisioner == csiDriverName {
			return class
		}
	}
	return nil
}

// canMountCloudVolumes reports whether the node runs the driver, in the location of the pod's volumes.
func (c *cluster) canMountCloudVolumes(p *corev1.Pod, n *corev1.Node) bool {
	location := n.Labels[labelCSILocation]
	return !slices.ContainsFunc(c.cloudClaimsOf(p), func(claim *corev1.PersistentVolumeClaim) bool {
		v, isBound := getTyped[*corev1.PersistentVolume](c, volumes, "", claim.Spec.VolumeName)
		isPinned := isBound && v.Spec.NodeAffinity != nil
		return location == "" || isPinned && !reflect.DeepEqual(v.Spec.NodeAffinity, affinityTo(location))
	})
}

func affinityTo(location string) *corev1.VolumeNodeAffinity {
	term := corev1.NodeSelectorTerm{MatchExpressions: []corev1.NodeSelectorRequirement{
		{Key: labelCSILocation, Operator: corev1.NodeSelectorOpIn, Values: []string{location}},
	}}
	return &corev1.VolumeNodeAffinity{Required: &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{term}}}
}

// provisionVolume also binds the claim, for lack of a simulated volume controller.
func (c *cluster) provisionVolume(client *cloudClient, claim *corev1.PersistentVolumeClaim, location string) {
	c.createVolume(client, claim, location)
	v, ok := getTyped[*corev1.PersistentVolume](c, volumes, "", volumeNameFor(claim))
	if !ok {
		return
	}
	updateTyped(c, claims, claim, func(claim *corev1.PersistentVolumeClaim) {
		claim.Spec.VolumeName, claim.Spec.StorageClassName = v.Name, new(v.Spec.StorageClassName)
		claim.Status.Phase, claim.Status.Capacity = corev1.ClaimBound, v.Spec.Capacity
	})
}

// createVolume creates a claim's volume at Hetzner, and its PersistentVolume.
func (c *cluster) createVolume(client *cloudClient, claim *corev1.PersistentVolumeClaim, location string) {
	name, class := volumeNameFor(claim), c.cloudClassOf(claim)
	labels := map[string]string{
		"managed-by": "csi-driver", "pv-name": name, "pvc-name": claim.Name, "pvc-namespace": claim.Namespace,
	}
	for pair := range strings.SplitSeq(client.env["HCLOUD_VOLUME_EXTRA_LABELS"], ",") {
		if key, value, ok := strings.Cut(pair, "="); ok {
			labels[key] = value
		}
	}
	const gib = 1 << 30
	size := max(minVolumeGB, (claim.Spec.Resources.Requests.Storage().Value()+gib-1)/gib)
	in := schema.VolumeCreateRequest{Name: name, Size: int(size), Location: &schema.IDOrName{Name: location}, Labels: &labels}
	var created schema.VolumeCreateResponse
	if class == nil || client.call("POST", "/volumes", in, &created) != nil {
		return
	}

	capacity := corev1.ResourceList{corev1.ResourceStorage: *quantity.NewQuantity(size*gib, quantity.BinarySI)}
	c.create(volumes, &corev1.PersistentVolume{
		ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: map[string]string{annotationProvisionedBy: csiDriverName}},
		Spec: corev1.PersistentVolumeSpec{
			Capacity: capacity, AccessModes: claim.Spec.AccessModes, StorageClassName: class.Name,
			NodeAffinity: affinityTo(location),
			ClaimRef: &corev1.ObjectReference{
				Kind: claims.kind, Namespace: claim.Namespace, Name: claim.Name, UID: claim.UID,
			},
			PersistentVolumeSource: corev1.PersistentVolumeSource{CSI: &corev1.CSIPersistentVolumeSource{
				Driver: csiDriverName, VolumeHandle: strconv.FormatInt(created.Volume.ID, 10),
			}},
			PersistentVolumeReclaimPolicy: *cmp.Or(class.ReclaimPolicy, new(corev1.PersistentVolumeReclaimDelete)),
		},
		Status: corev1.PersistentVolumeStatus{Phase: corev1.VolumeBound},
	})
}

// syncCloudVolume takes one step toward attaching a volume to the server, which is 0 if no pod uses it.
func (c *cluster) syncCloudVolume(client *cloudClient, v *corev1.PersistentVolume, server int64) {
	id, err := strconv.ParseInt(v.Spec.CSI.VolumeHandle, 10, 64)
	path := fmt.Sprint("/volumes/", id)
	var found schema.VolumeGetResponse
	if err != nil || client.call("GET", path, nil, &found) != nil {
		return
	}
	claim := c.getStored(claims, v.Spec.ClaimRef.Namespace, v.Spec.ClaimRef.Name)
	isReleased := claim == nil || claim.object.GetUID() != v.Spec.ClaimRef.UID

	switch attached := found.Volume.Server; {
	case attached != nil && *attached != server:
		client.call("POST", path+"/actions/detach", nil, nil)
	case attached == nil && server != 0:
		client.call("POST", path+"/actions/attach", schema.VolumeActionAttachVolumeRequest{Server: server}, nil)
	case isReleased && v.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimDelete:
		if client.call("DELETE", path, nil, nil) == nil {
			c.remove(volumes, "", v.Name)
		}
	}
}
