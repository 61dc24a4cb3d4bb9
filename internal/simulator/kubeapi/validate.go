package kubeapi

import (
	"reflect"

	appsv1 "k8s.io/api/apps/v1"
	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	metavalidation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/runtime/schema"
	utilvalidation "k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// validate checks the metadata of any object, and the taints of a node.
func (q *request) validate(obj object) error {
	meta := reflect.ValueOf(obj).Elem().FieldByName("ObjectMeta").Addr().Interface().(*metav1.ObjectMeta)
	errs := validation.ValidateObjectMeta(meta, q.res.namespaced, nameValidator(q.res), field.NewPath("metadata"))
	if n, ok := obj.(*corev1.Node); ok {
		errs = append(errs, validateTaints(n.Spec.Taints, field.NewPath("spec", "taints"))...)
	}
	if len(errs) > 0 {
		return apierrors.NewInvalid(schema.GroupKind{Group: q.res.version.Group, Kind: q.res.kind}, obj.GetName(), errs)
	}
	return nil
}

// validateProviderID allows setting a node's provider ID only once.
func validateProviderID(obj, old object) error {
	was, isNode := old.(*corev1.Node)
	if !isNode || was.Spec.ProviderID == "" || was.Spec.ProviderID == obj.(*corev1.Node).Spec.ProviderID {
		return nil
	}
	err := field.Forbidden(field.NewPath("spec", "providerID"), "it can be set only once")
	return apierrors.NewInvalid(schema.GroupKind{Kind: nodes.kind}, was.Name, field.ErrorList{err})
}

func nameValidator(res *resource) validation.ValidateNameFunc {
	switch {
	case res == namespaces:
		return validation.ValidateNamespaceName
	case res.version.Group == "rbac.authorization.k8s.io": // "system:node" is a valid name there
		return func(string, bool) []string { return nil }
	}
	return validation.NameIsDNSSubdomain
}

// validateTaints follows ValidateNodeTaints of kubernetes/pkg/apis/core/validation.
func validateTaints(taints []corev1.Taint, fldPath *field.Path) field.ErrorList {
	var errs field.ErrorList
	type taintKey struct {
		key    string
		effect corev1.TaintEffect
	}
	seen := map[taintKey]bool{}
	for i, t := range taints {
		fldPath := fldPath.Index(i)
		errs = append(errs, metavalidation.ValidateLabelName(t.Key, fldPath.Child("key"))...)
		for _, msg := range utilvalidation.IsValidLabelValue(t.Value) {
			errs = append(errs, field.Invalid(fldPath.Child("value"), t.Value, msg))
		}
		switch t.Effect {
		case corev1.TaintEffectNoSchedule, corev1.TaintEffectPreferNoSchedule, corev1.TaintEffectNoExecute:
		default:
			errs = append(errs, field.NotSupported(fldPath.Child("effect"), t.Effect, []string{"NoSchedule", "PreferNoSchedule", "NoExecute"}))
		}
		if seen[taintKey{t.Key, t.Effect}] {
			errs = append(errs, field.Duplicate(fldPath, t))
		}
		seen[taintKey{t.Key, t.Effect}] = true
	}

	return errs
}

// setDefaults fills in the defaults of the API and its admission plugins that the simulator depends on.
func (q *request) setDefaults(obj object) {
	switch o := obj.(type) {
	case *corev1.Pod:
		o.Status = corev1.PodStatus{}
		setPodDefaults(o)
	case *corev1.Namespace:
		o.Status.Phase = corev1.NamespaceActive
		if o.Labels == nil {
			o.Labels = map[string]string{}
		}
		o.Labels[corev1.LabelMetadataName] = o.Name
	case *appsv1.Deployment:
		if o.Spec.Replicas == nil {
			replicas := int32(1)
			o.Spec.Replicas = &replicas
		}
		o.Status = appsv1.DeploymentStatus{}
	case *certificatesv1.CertificateSigningRequest:
		o.Spec.Username, o.Spec.Groups = q.user.name, q.user.groups
		o.Status = certificatesv1.CertificateSigningRequestStatus{}
	}
}

// setPodDefaults fills in a pod's defaults, including the five-minute toleration of broken nodes (DefaultTolerationSeconds).
func setPodDefaults(p *corev1.Pod) {
	setRequestDefaults(p.Spec.InitContainers)
	setRequestDefaults(p.Spec.Containers)
	if p.Spec.RestartPolicy == "" {
		p.Spec.RestartPolicy = corev1.RestartPolicyAlways
	}
	if p.Spec.TerminationGracePeriodSeconds == nil {
		grace := int64(corev1.DefaultTerminationGracePeriodSeconds)
		p.Spec.TerminationGracePeriodSeconds = &grace
	}
	if p.Spec.SchedulerName == "" {
		p.Spec.SchedulerName = corev1.DefaultSchedulerName
	}
	if p.Status.Phase == "" {
		p.Status.Phase = corev1.PodPending
	}
	for _, key := range []string{corev1.TaintNodeNotReady, corev1.TaintNodeUnreachable} {
		if !podTolerates(p, &corev1.Taint{Key: key, Effect: corev1.TaintEffectNoExecute}) {
			seconds := int64(300)
			p.Spec.Tolerations = append(p.Spec.Tolerations, corev1.Toleration{
				Key: key, Operator: corev1.TolerationOpExists,
				Effect: corev1.TaintEffectNoExecute, TolerationSeconds: &seconds,
			})
		}
	}
}
