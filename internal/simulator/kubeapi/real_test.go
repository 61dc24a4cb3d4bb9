package kubeapi_test

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	authenticationv1 "k8s.io/api/authentication/v1"
	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"sigs.k8s.io/yaml"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/simulator/kubeapi"
	"github.com/talos-manager/talos-manager/internal/simulator/realkube"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// The lifecycle test covers load balancers, volumes and reboots on a real control plane.
func TestRealControlPlane(t *testing.T) {
	tier.Integration(t, tier.KubeAPIServer)
	t.Parallel()
	programs, _ := realkube.Programs(t)
	log := slog.New(slog.NewTextHandler(t.Output(), nil))
	l := &lab{T: t, world: world.New(world.Options{Speed: 200, Logger: log}), ca: newTestCA(t)}
	t.Cleanup(l.world.Close)
	var controlPlane *realkube.ControlPlane
	l.kube = kubeapi.NewReal(l.world, func(ctx context.Context, _ string, pods http.Handler) (_ kubeapi.ControlPlane, err error) {
		controlPlane, err = realkube.Start(ctx, realkube.Options{Programs: programs, Workloads: pods})
		return controlPlane, err
	})
	cloud := l.addCloud()
	l.kube.Snapshot("prod") // waits for the control plane, however long it takes to start
	l.startServerWith(world.APIServer{Node: "cp-1", RootCAs: l.ca.pem}, apiAddress)
	l.startKubelet("w-1", func(k *world.Kubelet) { k.ServingCSR = true })
	l.awaitCoreDNS()

	for _, test := range []struct {
		name string
		run  func(*lab)
	}{
		{"clients have their own identity", (*lab).testIdentities},
		{"Pod Security has the defaults of Talos", (*lab).testPodSecurity},
		{"only a kubelet's client certificate is approved", (*lab).testKubeletCertificates},
		{"inline manifests may have custom resources", (*lab).testCustomResources},
		{"the API server dials no webhook", (*lab).testNoEgress},
		{"nothing is written without quorum", (*lab).testWithoutQuorum},
		{"a restore undoes later changes", (*lab).testRestore},
		{"a pod cannot mount a deleted volume", func(l *lab) { l.testDeletedVolume(cloud) }},
		{"an idle control plane stops and keeps its data", func(l *lab) { l.testIdle(controlPlane) }},
	} {
		t.Run(test.name, func(sub *testing.T) {
			l.T = sub
			defer func() { l.T = t }()
			test.run(l)
		})
	}
}

// awaitCoreDNS needs the real controllers and scheduler, and the simulated kubelet.
func (l *lab) awaitCoreDNS() {
	l.eventually("CoreDNS runs", func() bool {
		d, err := l.adminClient().AppsV1().Deployments("kube-system").Get(l.Context(), "coredns", metav1.GetOptions{})
		return err == nil && d.Status.ReadyReplicas == 2
	})
}

func (l *lab) testIdentities() {
	whoAmI := func(c kubernetes.Interface) (authenticationv1.UserInfo, error) {
		review := &authenticationv1.SelfSubjectReview{}
		review, err := c.AuthenticationV1().SelfSubjectReviews().Create(l.Context(), review, metav1.CreateOptions{})
		return review.Status.UserInfo, err
	}
	reader := l.client("reader", "readers")
	if user, err := whoAmI(reader); user.Username != "reader" || !slices.Contains(user.Groups, "readers") {
		l.Errorf("a certificate identifies %+v: %v", user, err)
	}
	for client, isRefused := range map[*kubernetes.Clientset]func(error) bool{
		reader: apierrors.IsForbidden, l.client(""): apierrors.IsUnauthorized,
	} {
		request := client.CoreV1().RESTClient().Get().Resource("nodes")
		request.SetHeader("X-Remote-User", "admin").SetHeader("X-Remote-Group", "system:masters")
		if err := request.Do(l.Context()).Error(); !isRefused(err) {
			l.Errorf("a client that names itself in the proxy's headers got %v", err)
		}
	}

	accounts := l.adminClient().CoreV1().ServiceAccounts("default")
	token, err := accounts.CreateToken(l.Context(), "default", &authenticationv1.TokenRequest{}, metav1.CreateOptions{})
	l.must(nil, err)
	config := l.restConfig("")
	config.BearerToken = token.Status.Token
	if user, err := whoAmI(kubernetes.NewForConfigOrDie(config)); user.Username != "system:serviceaccount:default:default" {
		l.Errorf("a token identifies %+v: %v", user, err)
	}
}

func (l *lab) testPodSecurity() {
	pod := &corev1.Pod{Spec: corev1.PodSpec{HostNetwork: true, Containers: []corev1.Container{{Name: "c", Image: "c"}}}}
	pod.Name = "host-network"
	for namespace, wantRefusal := range map[string]bool{"default": true, "kube-system": false} {
		_, err := l.adminClient().CoreV1().Pods(namespace).Create(l.Context(), pod, metav1.CreateOptions{})
		if wantRefusal != apierrors.IsForbidden(err) || wantRefusal != (err != nil) {
			l.Errorf("in %s, a pod in the host's network got %v", namespace, err)
		}
	}
}

func (l *lab) testKubeletCertificates() {
	bySigner := map[string]certificatesv1.CertificateSigningRequest{}
	l.eventually("the client certificate is issued", func() bool {
		all, err := l.adminClient().CertificatesV1().CertificateSigningRequests().List(l.Context(), metav1.ListOptions{})
		l.must(nil, err)
		for _, csr := range all.Items {
			bySigner[csr.Spec.SignerName] = csr
		}
		return len(bySigner[certificatesv1.KubeAPIServerClientKubeletSignerName].Status.Certificate) > 0
	})
	serving := bySigner[certificatesv1.KubeletServingSignerName]
	if serving.Spec.Username != "system:node:w-1" || len(serving.Status.Conditions) > 0 {
		l.Errorf("the serving CSR is from %q, with the conditions %v", serving.Spec.Username, serving.Status.Conditions)
	}
}

// applyManifests retries as Talos does.
func (l *lab) applyManifests(text string) {
	var objects []map[string]any
	l.must(nil, yaml.Unmarshal([]byte(text), &objects))
	l.eventually("the manifests apply", func() bool { return l.kube.ApplyManifests("prod", nil, objects) == nil })
}

func (l *lab) testCustomResources() {
	l.applyManifests(`
- apiVersion: apiextensions.k8s.io/v1
  kind: CustomResourceDefinition
  metadata: {name: queues.example.com}
  spec:
    group: example.com
    scope: Namespaced
    names: {kind: Queue, plural: queues}
    versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
- {apiVersion: example.com/v1, kind: Queue, metadata: {name: jobs}}`)
	l.must(l.adminClient().RESTClient().Get().AbsPath("/apis/example.com/v1/namespaces/default/queues/jobs").DoRaw(l.Context()))
}

func (l *lab) testNoEgress() {
	webhook := httptest.NewUnstartedServer(nil)
	webhook.Config.ConnState = func(net.Conn, http.ConnState) { l.Error("the API server has dialed the webhook") }
	webhook.Start()
	defer webhook.Close()
	l.applyManifests(`
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingWebhookConfiguration
  metadata: {name: quotas}
  webhooks:
    - name: quotas.example.com
      clientConfig: {url: "https://` + webhook.Listener.Addr().String() + `"}
      rules: [{apiGroups: [""], apiVersions: [v1], resources: [resourcequotas], operations: [CREATE]}]
      sideEffects: None
      admissionReviewVersions: [v1]`)
	l.eventually("the webhook is in effect", func() bool {
		quota, dryRun := &corev1.ResourceQuota{}, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}}
		quota.Name = "quota"
		_, err := l.adminClient().CoreV1().ResourceQuotas("default").Create(l.Context(), quota, dryRun)
		return apierrors.IsInternalError(err)
	})
}

func (l *lab) createConfigMap(name string) error {
	m := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: name}}
	_, err := l.adminClient().CoreV1().ConfigMaps("default").Create(l.Context(), m, metav1.CreateOptions{})
	return err
}

func (l *lab) testWithoutQuorum() {
	l.quorumLost.Store(true)
	err := l.createConfigMap("without-quorum")
	l.quorumLost.Store(false)
	if !apierrors.IsTimeout(err) {
		l.Errorf("a write without quorum got %v", err)
	}
	l.must(nil, l.createConfigMap("without-quorum"))
}

func (l *lab) testRestore() {
	admin := l.adminClient()
	l.must(nil, l.createConfigMap("before"))
	id := l.kube.Snapshot("prod")
	l.must(nil, l.createConfigMap("after"))
	l.kube.Restore("prod", id)
	if err := l.createConfigMap("before"); !apierrors.IsAlreadyExists(err) {
		l.Errorf("creating an object of the snapshot again got %v", err)
	}
	l.must(nil, l.createConfigMap("after"))

	dns := metav1.ListOptions{LabelSelector: "k8s-app=coredns"}
	l.must(nil, admin.CoreV1().Pods("kube-system").DeleteCollection(l.Context(), metav1.DeleteOptions{}, dns))
	l.eventually("the kubelet and the controllers replace pods", func() bool {
		pods, err := admin.CoreV1().Pods("kube-system").List(l.Context(), dns)
		isReplaced := func(p corev1.Pod) bool { return p.DeletionTimestamp == nil && p.Status.Phase == corev1.PodRunning }
		return err == nil && len(pods.Items) == 2 && isReplaced(pods.Items[0]) && isReplaced(pods.Items[1])
	})
}

func (l *lab) testDeletedVolume(cloud *hetzner.Cloud) {
	l.runImage("hcloud-csi-driver", map[string]string{"HCLOUD_TOKEN": cloudToken})
	l.runImage("hcloud-csi-driver-node", nil)
	l.applyManifests(`
- {apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: cloud}, provisioner: csi.hetzner.cloud,
   volumeBindingMode: WaitForFirstConsumer}
- {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data},
   spec: {storageClassName: cloud, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}`)
	source := corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"}}
	l.runImage("db", nil, corev1.Volume{Name: "data", VolumeSource: source})
	admin := l.adminClient()
	awaitPhase := func(want corev1.PodPhase) {
		l.eventually("the pod is "+string(want), func() bool {
			p, err := admin.CoreV1().Pods("default").Get(l.Context(), "db", metav1.GetOptions{})
			return err == nil && p.Status.Phase == want
		})
	}
	awaitPhase(corev1.PodRunning)
	node, err := admin.StorageV1().CSINodes().Get(l.Context(), "w-1", metav1.GetOptions{})
	if err != nil || *node.Spec.Drivers[0].Allocatable.Count != 16 {
		l.Errorf("the scheduler does not know the limit of volumes: %v, %v", node, err)
	}

	path := fmt.Sprint("/volumes/", cloud.Volumes(cloudToken)[0].ID)
	cloud.Submit(cloudToken, "POST", path+"/actions/detach", nil)
	l.eventually("the volume is deleted", func() bool { return cloud.Call(cloudToken, "DELETE", path, nil, nil) == nil })
	awaitPhase(corev1.PodPending)
	l.must(nil, admin.CoreV1().Pods("default").Delete(l.Context(), "db", metav1.DeleteOptions{}))
	l.eventually("the attachment is released", func() bool {
		all, err := admin.StorageV1().VolumeAttachments().List(l.Context(), metav1.ListOptions{})
		return err == nil && len(all.Items) == 0
	})
}

func (l *lab) testIdle(controlPlane *realkube.ControlPlane) {
	l.must(nil, l.createConfigMap("kept"))
	l.stopServer()
	l.eventually("the API server stops", func() bool {
		conn, err := net.Dial("tcp", strings.TrimPrefix(controlPlane.URL(), "https://"))
		return err != nil || conn.Close() != nil
	})
	l.startServerWith(world.APIServer{Node: "cp-1", RootCAs: l.ca.pem}, apiAddress)
	l.eventually("the data is back", func() bool { return apierrors.IsAlreadyExists(l.createConfigMap("kept")) })
}
