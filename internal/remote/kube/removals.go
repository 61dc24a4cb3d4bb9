package kube

import "slices"

// removals lists the API versions that Kubernetes removes, ordered by minor version. Source: APILifecycleRemoved of the types in
// k8s.io/api; a test compares the two.
var removals = []Removal{
	{"flowcontrol.apiserver.k8s.io/v1beta2", "FlowSchema", 29},
	{"flowcontrol.apiserver.k8s.io/v1beta2", "PriorityLevelConfiguration", 29},
	{"admissionregistration.k8s.io/v1alpha1", "ValidatingAdmissionPolicy", 32},
	{"admissionregistration.k8s.io/v1alpha1", "ValidatingAdmissionPolicyBinding", 32},
	{"authentication.k8s.io/v1alpha1", "SelfSubjectReview", 32},
	{"flowcontrol.apiserver.k8s.io/v1beta3", "FlowSchema", 32},
	{"flowcontrol.apiserver.k8s.io/v1beta3", "PriorityLevelConfiguration", 32},
	{"authentication.k8s.io/v1beta1", "SelfSubjectReview", 33},
	{"admissionregistration.k8s.io/v1beta1", "ValidatingAdmissionPolicy", 34},
	{"admissionregistration.k8s.io/v1beta1", "ValidatingAdmissionPolicyBinding", 34},
	{"storage.k8s.io/v1alpha1", "VolumeAttributesClass", 35},
	{"certificates.k8s.io/v1alpha1", "ClusterTrustBundle", 37},
	{"networking.k8s.io/v1beta1", "IPAddress", 37},
	{"networking.k8s.io/v1beta1", "ServiceCIDR", 37},
	{"storage.k8s.io/v1beta1", "VolumeAttributesClass", 37},
	{"admissionregistration.k8s.io/v1alpha1", "MutatingAdmissionPolicy", 38},
	{"admissionregistration.k8s.io/v1alpha1", "MutatingAdmissionPolicyBinding", 38},
	{"coordination.k8s.io/v1alpha2", "LeaseCandidate", 38},
	{"resource.k8s.io/v1beta1", "DeviceClass", 38},
	{"resource.k8s.io/v1beta1", "ResourceClaim", 38},
	{"resource.k8s.io/v1beta1", "ResourceClaimTemplate", 38},
	{"resource.k8s.io/v1beta1", "ResourceSlice", 38},
	{"coordination.k8s.io/v1beta1", "LeaseCandidate", 39},
	{"resource.k8s.io/v1alpha3", "DeviceTaintRule", 39},
	{"resource.k8s.io/v1beta2", "DeviceClass", 39},
	{"resource.k8s.io/v1beta2", "ResourceClaim", 39},
	{"resource.k8s.io/v1beta2", "ResourceClaimTemplate", 39},
	{"resource.k8s.io/v1beta2", "ResourceSlice", 39},
	{"admissionregistration.k8s.io/v1beta1", "MutatingAdmissionPolicy", 40},
	{"admissionregistration.k8s.io/v1beta1", "MutatingAdmissionPolicyBinding", 40},
	{"certificates.k8s.io/v1beta1", "ClusterTrustBundle", 40},
	{"certificates.k8s.io/v1beta1", "PodCertificateRequest", 41},
	{"storagemigration.k8s.io/v1beta1", "StorageVersionMigration", 41},
	{"resource.k8s.io/v1alpha3", "ResourcePoolStatusRequest", 42},
	{"resource.k8s.io/v1beta2", "DeviceTaintRule", 42},
}

// Removals returns the API versions that are removed after v1.28.
func Removals() []Removal { return slices.Clone(removals) }
