package kubeapi

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/duration"
)

// printer defines kubectl's table for a resource. Columns with a "+" appear only with -o wide. The columns follow
// kubernetes/pkg/printers/internalversion.
type printer struct {
	columns string
	row     func(object) []any
}

var defaultPrinter = printer{"Name,Age", func(o object) []any { return []any{o.GetName(), formatAge(o.GetCreationTimestamp())} }}

// printers holds the printers of the resources that people commonly list.
var printers = map[*resource]printer{
	nodes:       {"Name,Status,Roles,Age,Version,+Internal-IP,+External-IP,+OS-Image,+Kernel-Version,+Container-Runtime", nodeRow},
	pods:        {"Name,Ready,Status,Restarts,Age,+IP,+Node,+Nominated Node,+Readiness Gates", podRow},
	namespaces:  {"Name,Status,Age", namespaceRow},
	deployments: {"Name,Ready,Up-to-date,Available,Age", deploymentRow},
	daemonsets:  {"Name,Desired,Current,Ready,Up-to-date,Available,Node Selector,Age", daemonsetRow},
	budgets:     {"Name,Min Available,Max Unavailable,Allowed Disruptions,Age", budgetRow},
	csrs:        {"Name,Age,SignerName,Requestor,RequestedDuration,Condition", csrRow},
	events:      {"Last Seen,Type,Reason,Object,Message", eventRow},
	services:    {"Name,Type,Cluster-IP,External-IP,Port(s),Age", serviceRow},
	claims:      {"Name,Status,Volume,Capacity,StorageClass,Age", claimRow},
}

func (q *request) buildTable(page []*storedObject, meta metav1.ListMeta) *metav1.Table {
	p, ok := printers[q.res]
	if !ok {
		p = defaultPrinter
	}
	t := &metav1.Table{TypeMeta: metav1.TypeMeta{Kind: "Table", APIVersion: "meta.k8s.io/v1"}, ListMeta: meta, Rows: []metav1.TableRow{}}
	for name := range strings.SplitSeq(p.columns, ",") {
		d := metav1.TableColumnDefinition{Name: strings.TrimPrefix(name, "+"), Type: "string"}
		if strings.HasPrefix(name, "+") {
			d.Priority = 1
		}
		if name == "Name" {
			d.Format = "name"
		}
		t.ColumnDefinitions = append(t.ColumnDefinitions, d)
	}

	for _, e := range page {
		row := metav1.TableRow{Cells: p.row(e.object)}
		switch q.query.Get("includeObject") {
		case string(metav1.IncludeNone):
		case string(metav1.IncludeObject):
			row.Object = runtime.RawExtension{Raw: e.JSON()}
		default:
			row.Object = runtime.RawExtension{Raw: mustMarshal(partialMetadata(e.object))}
		}
		t.Rows = append(t.Rows, row)
	}

	return t
}

func formatAge(t metav1.Time) string {
	if t.IsZero() {
		return "<unknown>"
	}
	return duration.HumanDuration(time.Since(t.Time))
}

func nodeRow(o object) []any {
	n := o.(*corev1.Node)
	status := "NotReady"
	switch ready := findNodeCondition(n, corev1.NodeReady); {
	case ready == nil:
		status = "Unknown"
	case ready.Status == corev1.ConditionTrue:
		status = "Ready"
	}
	if n.Spec.Unschedulable {
		status += ",SchedulingDisabled"
	}
	info := n.Status.NodeInfo
	return []any{
		n.Name, status, formatRoles(n), formatAge(n.CreationTimestamp), info.KubeletVersion, nodeAddress(n, corev1.NodeInternalIP),
		nodeAddress(n, corev1.NodeExternalIP), info.OSImage, info.KernelVersion, info.ContainerRuntimeVersion,
	}
}

func formatRoles(n *corev1.Node) string {
	var roles []string
	for k := range n.Labels {
		if role, ok := strings.CutPrefix(k, "node-role.kubernetes.io/"); ok && role != "" {
			roles = append(roles, role)
		}
	}
	if len(roles) == 0 {
		return "<none>"
	}
	slices.Sort(roles)
	return strings.Join(roles, ",")
}

func nodeAddress(n *corev1.Node, kind corev1.NodeAddressType) string {
	for _, a := range n.Status.Addresses {
		if a.Type == kind {
			return a.Address
		}
	}
	return "<none>"
}

func podRow(o object) []any {
	p := o.(*corev1.Pod)
	ready, restarts := 0, 0
	for _, c := range p.Status.ContainerStatuses {
		restarts += int(c.RestartCount)
		if c.Ready {
			ready++
		}
	}

	status := string(p.Status.Phase)
	if p.Status.Reason != "" {
		status = p.Status.Reason
	}
	switch {
	case p.DeletionTimestamp != nil:
		status = "Terminating"
	case p.Status.Phase == corev1.PodPending && p.Spec.NodeName != "":
		status = "ContainerCreating"
	case p.Status.Phase == corev1.PodSucceeded:
		status = "Completed"
	}

	return []any{
		p.Name, fmt.Sprintf("%d/%d", ready, len(p.Spec.Containers)), status, itoa(restarts), formatAge(p.CreationTimestamp),
		orNone(p.Status.PodIP), orNone(p.Spec.NodeName), orNone(p.Status.NominatedNodeName), "<none>",
	}
}

func orNone(s string) string {
	if s == "" {
		return "<none>"
	}
	return s
}

func namespaceRow(o object) []any {
	return []any{o.GetName(), string(o.(*corev1.Namespace).Status.Phase), formatAge(o.GetCreationTimestamp())}
}

func deploymentRow(o object) []any {
	d := o.(*appsv1.Deployment)
	return []any{
		d.Name, fmt.Sprintf("%d/%d", d.Status.ReadyReplicas, *d.Spec.Replicas), itoa(int(d.Status.UpdatedReplicas)),
		itoa(int(d.Status.AvailableReplicas)), formatAge(d.CreationTimestamp),
	}
}

func daemonsetRow(o object) []any {
	d := o.(*appsv1.DaemonSet)
	return []any{
		d.Name, itoa(int(d.Status.DesiredNumberScheduled)), itoa(int(d.Status.CurrentNumberScheduled)), itoa(int(d.Status.NumberReady)),
		itoa(int(d.Status.UpdatedNumberScheduled)), itoa(int(d.Status.NumberAvailable)),
		orNone(metav1.FormatLabelSelector(&metav1.LabelSelector{MatchLabels: d.Spec.Template.Spec.NodeSelector})), formatAge(d.CreationTimestamp),
	}
}

func budgetRow(o object) []any {
	b := o.(*policyv1.PodDisruptionBudget)
	minAvailable, maxUnavailable := "N/A", "N/A"
	if b.Spec.MinAvailable != nil {
		minAvailable = b.Spec.MinAvailable.String()
	}
	if b.Spec.MaxUnavailable != nil {
		maxUnavailable = b.Spec.MaxUnavailable.String()
	}
	return []any{b.Name, minAvailable, maxUnavailable, itoa(int(b.Status.DisruptionsAllowed)), formatAge(b.CreationTimestamp)}
}

func csrRow(o object) []any {
	c := o.(*certificatesv1.CertificateSigningRequest)
	var conditions []string
	for _, cond := range c.Status.Conditions {
		conditions = append(conditions, string(cond.Type))
	}
	if len(conditions) == 0 {
		conditions = []string{"Pending"}
	}
	if len(c.Status.Certificate) > 0 {
		conditions = append(conditions, "Issued")
	}
	requestedDuration := "<none>"
	if c.Spec.ExpirationSeconds != nil {
		requestedDuration = duration.HumanDuration(time.Duration(*c.Spec.ExpirationSeconds) * time.Second)
	}
	return []any{c.Name, formatAge(c.CreationTimestamp), c.Spec.SignerName, c.Spec.Username, requestedDuration, strings.Join(conditions, ",")}
}

func eventRow(o object) []any {
	e := o.(*corev1.Event)
	return []any{formatAge(e.LastTimestamp), e.Type, e.Reason, strings.ToLower(e.InvolvedObject.Kind) + "/" + e.InvolvedObject.Name, e.Message}
}

func serviceRow(o object) []any {
	s := o.(*corev1.Service)
	var external, ports []string
	for _, ingress := range s.Status.LoadBalancer.Ingress {
		external = append(external, ingress.IP)
	}
	if len(external) == 0 && s.Spec.Type == corev1.ServiceTypeLoadBalancer {
		external = []string{"<pending>"}
	}
	for _, p := range s.Spec.Ports {
		numbers := strings.TrimSuffix(fmt.Sprintf("%d:%d", p.Port, p.NodePort), ":0")
		ports = append(ports, numbers+"/"+string(cmp.Or(p.Protocol, corev1.ProtocolTCP)))
	}
	return []any{
		s.Name, string(cmp.Or(s.Spec.Type, corev1.ServiceTypeClusterIP)), orNone(s.Spec.ClusterIP),
		orNone(strings.Join(external, ",")), orNone(strings.Join(ports, ",")), formatAge(s.CreationTimestamp),
	}
}

func claimRow(o object) []any {
	c := o.(*corev1.PersistentVolumeClaim)
	capacity := ""
	if c.Spec.VolumeName != "" {
		capacity = c.Status.Capacity.Storage().String()
	}
	return []any{
		c.Name, string(cmp.Or(c.Status.Phase, corev1.ClaimPending)), c.Spec.VolumeName, capacity,
		*cmp.Or(c.Spec.StorageClassName, new("")), formatAge(c.CreationTimestamp),
	}
}
