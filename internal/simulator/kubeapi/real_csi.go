package kubeapi

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/hetznercloud/hcloud-go/v2/hcloud/schema"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// The contract of Kubernetes with the sidecars external-provisioner and external-attacher.
const (
	annotationSelectedNode  = "volume.kubernetes.io/selected-node"
	annotationProvisionedBy = "pv.kubernetes.io/provisioned-by"
	annotationNodeID        = "csi.alpha.kubernetes.io/node-id"
	attacherFinalizer       = "external-attacher/csi-hetzner-cloud"
)

// maxVolumesPerNode is Hetzner's limit, which the driver reports to the scheduler.
const maxVolumesPerNode = 16

// csiNodes exists only in a real API.
var csiNodes = &resource{
	version: storagev1.SchemeGroupVersion, plural: "csinodes", kind: "CSINode",
	newObject: func() object { return &storagev1.CSINode{} },
}

// syncCSISidecars is syncCloudVolumes for real controllers, which decide where a volume is created and attached.
func (c *cluster) syncCSISidecars() {
	client := c.findCloudClient(csiImage)
	if client == nil {
		return
	}
	servers := c.registerCSINodes()
	for node, m := range servers {
		c.createCSINode(node, m)
	}
	for _, claim := range listTyped[*corev1.PersistentVolumeClaim](c, claims, "") {
		m := servers[claim.Annotations[annotationSelectedNode]]
		hasVolume := claim.Spec.VolumeName != "" || c.getStored(volumes, "", volumeNameFor(claim)) != nil
		if m != nil && !hasVolume && c.cloudClassOf(claim) != nil {
			c.createVolume(client, claim, m.Location)
		}
	}

	attached := map[string]bool{} // by volume name
	for _, a := range listTyped[*storagev1.VolumeAttachment](c, attachments, "") {
		name := a.Spec.Source.PersistentVolumeName
		if a.Spec.Attacher != csiDriverName || name == nil {
			continue
		}
		attached[*name] = true
		if v, ok := getTyped[*corev1.PersistentVolume](c, volumes, "", *name); ok && isCloudVolume(v) {
			c.syncAttachment(client, a, v, servers[a.Spec.NodeName])
		}
	}
	for _, v := range listTyped[*corev1.PersistentVolume](c, volumes, "") {
		if isCloudVolume(v) && v.Status.Phase == corev1.VolumeReleased && !attached[v.Name] {
			c.syncCloudVolume(client, v, 0)
		}
	}
}

// createCSINode does what a kubelet does when the driver registers.
func (c *cluster) createCSINode(node string, m *world.Machine) {
	n, exists := getTyped[*corev1.Node](c, nodes, "", node)
	if !exists || c.getStored(csiNodes, "", node) != nil {
		return
	}
	owner := metav1.OwnerReference{APIVersion: "v1", Kind: nodes.kind, Name: node, UID: n.UID}
	_, _ = c.create(csiNodes, &storagev1.CSINode{ // the next tick tries again
		ObjectMeta: metav1.ObjectMeta{Name: node, OwnerReferences: []metav1.OwnerReference{owner}},
		Spec: storagev1.CSINodeSpec{Drivers: []storagev1.CSINodeDriver{{
			Name: csiDriverName, NodeID: strconv.FormatInt(m.Number, 10), TopologyKeys: []string{labelCSILocation},
			Allocatable: &storagev1.VolumeNodeResources{Count: new(int32(maxVolumesPerNode))},
		}}},
	})
}

// attachedServer returns the ID of the server that has a volume, or 0 if it is detached or deleted.
func (cc *cloudClient) attachedServer(v *corev1.PersistentVolume) (int64, error) {
	var found schema.VolumeGetResponse
	err := cc.call("GET", "/volumes/"+v.Spec.CSI.VolumeHandle, nil, &found)
	if err != nil && !strings.Contains(err.Error(), `"not_found"`) { // the error has Hetzner's response
		return 0, err
	}
	return *cmp.Or(found.Volume.Server, new(int64)), nil
}

// lacksDevice asks Hetzner, because a restored etcd can have attachments of volumes that have moved or are gone. That
// needs the driver's token, so without one it trusts the attachments.
func (b *realBackend) lacksDevice(p *corev1.Pod) bool {
	c := b.cluster
	return slices.ContainsFunc(c.cloudVolumesOf(p), func(v *corev1.PersistentVolume) bool {
		client, m := c.findCloudClient(csiImage), c.cloudServerOf(p.Spec.NodeName)
		if client == nil || m == nil {
			return false
		}
		server, err := client.attachedServer(v)
		return err == nil && server != m.Number
	})
}

// syncAttachment takes one step toward attaching or detaching a volume. m is the node's server, or nil if the driver
// does not run there.
func (c *cluster) syncAttachment(
	client *cloudClient, a *storagev1.VolumeAttachment, v *corev1.PersistentVolume, m *world.Machine,
) {
	isWanted := a.DeletionTimestamp == nil
	if isWanted && a.Status.Attached {
		return
	}
	// The annotation outlives the Node.
	server, err := strconv.ParseInt(a.Annotations[annotationNodeID], 10, 64)
	if err != nil {
		if m != nil && isWanted {
			updateTyped(c, attachments, a, func(a *storagev1.VolumeAttachment) {
				setAnnotation(a, annotationNodeID, strconv.FormatInt(m.Number, 10))
				a.Finalizers = append(a.Finalizers, attacherFinalizer)
			})
		}
		return
	}
	current, err := client.attachedServer(v)
	if err != nil {
		return
	}

	path := "/volumes/" + v.Spec.CSI.VolumeHandle
	switch isAttached := current == server; {
	case isWanted && isAttached:
		updateTyped(c, attachments, a, func(a *storagev1.VolumeAttachment) { a.Status.Attached = true })
	case isWanted:
		err = client.call("POST", path+"/actions/attach", schema.VolumeActionAttachVolumeRequest{Server: server}, nil)
	case isAttached:
		err = client.call("POST", path+"/actions/detach", nil, nil)
	default:
		updateTyped(c, attachments, a, func(a *storagev1.VolumeAttachment) {
			a.Finalizers = slices.DeleteFunc(a.Finalizers, func(f string) bool { return f == attacherFinalizer })
		})
	}
	if err != nil {
		c.world.Log.Debug("the CSI driver retries", "attachment", a.Name, "error", err)
	}
}
