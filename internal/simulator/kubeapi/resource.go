package kubeapi

import (
	"reflect"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	certificatesv1 "k8s.io/api/certificates/v1"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	policyv1 "k8s.io/api/policy/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// resource describes one API resource: its names, its constructor and its selectable fields.
type resource struct {
	version       schema.GroupVersion
	plural        string
	kind          string
	namespaced    bool
	shortNames    []string
	inCategoryAll bool   // listed by kubectl get all
	subresources  string // space-separated
	hasGeneration bool   // metadata.generation counts spec changes
	newObject     func() object
	fields        func(object) fields.Set // selectable beyond name and namespace; may be nil
}

// Resources that the simulator itself uses.
var (
	nodes           = &resource{version: corev1.SchemeGroupVersion, plural: "nodes", kind: "Node", shortNames: []string{"no"}, subresources: "status", newObject: func() object { return &corev1.Node{} }, fields: nodeFields}
	namespaces      = &resource{version: corev1.SchemeGroupVersion, plural: "namespaces", kind: "Namespace", shortNames: []string{"ns"}, subresources: "status", newObject: func() object { return &corev1.Namespace{} }, fields: namespaceFields}
	pods            = &resource{version: corev1.SchemeGroupVersion, plural: "pods", kind: "Pod", namespaced: true, shortNames: []string{"po"}, inCategoryAll: true, subresources: "status eviction", hasGeneration: true, newObject: func() object { return &corev1.Pod{} }, fields: podFields}
	events          = &resource{version: corev1.SchemeGroupVersion, plural: "events", kind: "Event", namespaced: true, shortNames: []string{"ev"}, newObject: func() object { return &corev1.Event{} }, fields: eventFields}
	configmaps      = &resource{version: corev1.SchemeGroupVersion, plural: "configmaps", kind: "ConfigMap", namespaced: true, shortNames: []string{"cm"}, newObject: func() object { return &corev1.ConfigMap{} }}
	secrets         = &resource{version: corev1.SchemeGroupVersion, plural: "secrets", kind: "Secret", namespaced: true, newObject: func() object { return &corev1.Secret{} }, fields: secretFields}
	services        = &resource{version: corev1.SchemeGroupVersion, plural: "services", kind: "Service", namespaced: true, shortNames: []string{"svc"}, inCategoryAll: true, subresources: "status", newObject: func() object { return &corev1.Service{} }}
	endpoints       = &resource{version: corev1.SchemeGroupVersion, plural: "endpoints", kind: "Endpoints", namespaced: true, shortNames: []string{"ep"}, newObject: func() object { return &corev1.Endpoints{} }} //nolint:staticcheck // deprecated, and still what "kubernetes" has
	serviceAccounts = &resource{version: corev1.SchemeGroupVersion, plural: "serviceaccounts", kind: "ServiceAccount", namespaced: true, shortNames: []string{"sa"}, newObject: func() object { return &corev1.ServiceAccount{} }}

	deployments = &resource{version: appsv1.SchemeGroupVersion, plural: "deployments", kind: "Deployment", namespaced: true, shortNames: []string{"deploy"}, inCategoryAll: true, subresources: "status", hasGeneration: true, newObject: func() object { return &appsv1.Deployment{} }}
	replicasets = &resource{version: appsv1.SchemeGroupVersion, plural: "replicasets", kind: "ReplicaSet", namespaced: true, shortNames: []string{"rs"}, inCategoryAll: true, subresources: "status", hasGeneration: true, newObject: func() object { return &appsv1.ReplicaSet{} }}
	daemonsets  = &resource{version: appsv1.SchemeGroupVersion, plural: "daemonsets", kind: "DaemonSet", namespaced: true, shortNames: []string{"ds"}, inCategoryAll: true, subresources: "status", hasGeneration: true, newObject: func() object { return &appsv1.DaemonSet{} }}

	leases         = &resource{version: coordinationv1.SchemeGroupVersion, plural: "leases", kind: "Lease", namespaced: true, newObject: func() object { return &coordinationv1.Lease{} }}
	csrs           = &resource{version: certificatesv1.SchemeGroupVersion, plural: "certificatesigningrequests", kind: "CertificateSigningRequest", shortNames: []string{"csr"}, subresources: "status approval", newObject: func() object { return &certificatesv1.CertificateSigningRequest{} }, fields: csrFields}
	volumes        = &resource{version: corev1.SchemeGroupVersion, plural: "persistentvolumes", kind: "PersistentVolume", shortNames: []string{"pv"}, subresources: "status", newObject: func() object { return &corev1.PersistentVolume{} }}
	claims         = &resource{version: corev1.SchemeGroupVersion, plural: "persistentvolumeclaims", kind: "PersistentVolumeClaim", namespaced: true, shortNames: []string{"pvc"}, subresources: "status", newObject: func() object { return &corev1.PersistentVolumeClaim{} }}
	attachments    = &resource{version: storagev1.SchemeGroupVersion, plural: "volumeattachments", kind: "VolumeAttachment", subresources: "status", newObject: func() object { return &storagev1.VolumeAttachment{} }}
	endpointSlices = &resource{version: discoveryv1.SchemeGroupVersion, plural: "endpointslices", kind: "EndpointSlice", namespaced: true, hasGeneration: true, newObject: func() object { return &discoveryv1.EndpointSlice{} }}
	budgets        = &resource{version: policyv1.SchemeGroupVersion, plural: "poddisruptionbudgets", kind: "PodDisruptionBudget", namespaced: true, shortNames: []string{"pdb"}, subresources: "status", hasGeneration: true, newObject: func() object { return &policyv1.PodDisruptionBudget{} }}

	clusterRoleBindings = &resource{version: rbacv1.SchemeGroupVersion, plural: "clusterrolebindings", kind: "ClusterRoleBinding", newObject: func() object { return &rbacv1.ClusterRoleBinding{} }}
	clusterRoles        = &resource{version: rbacv1.SchemeGroupVersion, plural: "clusterroles", kind: "ClusterRole", newObject: func() object { return &rbacv1.ClusterRole{} }}
	roleBindings        = &resource{version: rbacv1.SchemeGroupVersion, plural: "rolebindings", kind: "RoleBinding", namespaced: true, newObject: func() object { return &rbacv1.RoleBinding{} }}
	roles               = &resource{version: rbacv1.SchemeGroupVersion, plural: "roles", kind: "Role", namespaced: true, newObject: func() object { return &rbacv1.Role{} }}

	storageClasses = &resource{
		version: storagev1.SchemeGroupVersion, plural: "storageclasses", kind: "StorageClass", shortNames: []string{"sc"},
		newObject: func() object { return &storagev1.StorageClass{} },
	}
	csiDrivers = &resource{
		version: storagev1.SchemeGroupVersion, plural: "csidrivers", kind: "CSIDriver",
		newObject: func() object { return &storagev1.CSIDriver{} },
	}
)

// resources lists every resource, in discovery order.
var resources = []*resource{
	configmaps, endpoints, events, namespaces, nodes, claims, volumes, pods, secrets, serviceAccounts, services,
	daemonsets, deployments, replicasets,
	{version: appsv1.SchemeGroupVersion, plural: "statefulsets", kind: "StatefulSet", namespaced: true, shortNames: []string{"sts"}, inCategoryAll: true, subresources: "status", hasGeneration: true, newObject: func() object { return &appsv1.StatefulSet{} }},
	{version: batchv1.SchemeGroupVersion, plural: "jobs", kind: "Job", namespaced: true, inCategoryAll: true, subresources: "status", hasGeneration: true, newObject: func() object { return &batchv1.Job{} }},
	csrs, leases, endpointSlices, budgets, attachments,
	clusterRoleBindings, clusterRoles, roleBindings, roles,
	storageClasses, csiDrivers, apiServices, nodeMetrics,
}

// findResource returns a resource, or nil if the API does not have it.
func findResource(version schema.GroupVersion, plural string) *resource {
	for _, r := range resources {
		if r.plural == plural && r.version == version {
			return r
		}
	}
	return nil
}

func (r *resource) groupResource() schema.GroupResource {
	return schema.GroupResource{Group: r.version.Group, Resource: r.plural}
}

func (r *resource) groupVersionKind() schema.GroupVersionKind { return r.version.WithKind(r.kind) }

func (r *resource) hasSubresource(sub string) bool {
	for s := range strings.FieldsSeq(r.subresources) {
		if s == sub {
			return true
		}
	}
	return false
}

func (r *resource) singular() string { return strings.ToLower(r.kind) }

// structField returns a field of a typed object, such as "Spec" or "Status", or nil if it has none.
func structField(o object, name string) any {
	f := reflect.ValueOf(o).Elem().FieldByName(name)
	if !f.IsValid() {
		return nil
	}
	return f.Interface()
}

// copyStructField deep-copies the named field, if the type has it.
func copyStructField(dst, src object, name string) {
	f := reflect.ValueOf(dst).Elem().FieldByName(name)
	if f.IsValid() {
		f.Set(reflect.ValueOf(src.DeepCopyObject()).Elem().FieldByName(name))
	}
}

func nodeFields(o object) fields.Set {
	n := o.(*corev1.Node)
	return fields.Set{"spec.unschedulable": formatBool(n.Spec.Unschedulable)}
}

func namespaceFields(o object) fields.Set {
	return fields.Set{"status.phase": string(o.(*corev1.Namespace).Status.Phase)}
}

func podFields(o object) fields.Set {
	p := o.(*corev1.Pod)
	return fields.Set{
		"spec.nodeName":            p.Spec.NodeName,
		"spec.restartPolicy":       string(p.Spec.RestartPolicy),
		"spec.schedulerName":       p.Spec.SchedulerName,
		"spec.serviceAccountName":  p.Spec.ServiceAccountName,
		"spec.hostNetwork":         formatBool(p.Spec.HostNetwork),
		"status.phase":             string(p.Status.Phase),
		"status.podIP":             p.Status.PodIP,
		"status.nominatedNodeName": p.Status.NominatedNodeName,
	}
}

func eventFields(o object) fields.Set {
	e := o.(*corev1.Event)
	return fields.Set{
		"involvedObject.kind":            e.InvolvedObject.Kind,
		"involvedObject.namespace":       e.InvolvedObject.Namespace,
		"involvedObject.name":            e.InvolvedObject.Name,
		"involvedObject.uid":             string(e.InvolvedObject.UID),
		"involvedObject.apiVersion":      e.InvolvedObject.APIVersion,
		"involvedObject.resourceVersion": e.InvolvedObject.ResourceVersion,
		"involvedObject.fieldPath":       e.InvolvedObject.FieldPath,
		"reason":                         e.Reason,
		"reportingComponent":             e.ReportingController,
		"source":                         e.Source.Component,
		"type":                           e.Type,
	}
}

func secretFields(o object) fields.Set { return fields.Set{"type": string(o.(*corev1.Secret).Type)} }

func csrFields(o object) fields.Set {
	return fields.Set{"spec.signerName": o.(*certificatesv1.CertificateSigningRequest).Spec.SignerName}
}

func formatBool(b bool) string {
	if b {
		return "true"
	}
	return "false"
}
