package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/yaml"
	"k8s.io/client-go/discovery/cached/memory"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/restmapper"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/remote/kube/kubetest"
)

// renderChart returns the objects of the Helm chart.
func renderChart(t *testing.T, set ...string) ([]*unstructured.Unstructured, error) {
	t.Helper()
	tier.Integration(t, tier.Tools)
	const helm = "../../bin/clients/helm"
	if _, err := os.Stat(helm); err != nil {
		tier.Missing(t, "scripts/clients.sh was not run: %v", err)
	}
	var stderr bytes.Buffer
	c := exec.CommandContext(t.Context(), helm, "template", "tm", "../../deploy/helm/talos-manager",
		"--kubeconfig", os.DevNull, "--set", strings.Join(set, ","))
	c.Stderr = &stderr
	text, err := c.Output()
	if err != nil {
		return nil, errors.New(stderr.String())
	}
	var all []*unstructured.Unstructured
	for docs := yaml.NewYAMLOrJSONDecoder(bytes.NewReader(text), 4096); ; {
		o := &unstructured.Unstructured{}
		if err := docs.Decode(&o.Object); errors.Is(err, io.EOF) {
			return all, nil
		} else if err != nil {
			t.Fatalf("%v in\n%s", err, text)
		}
		if len(o.Object) > 0 {
			all = append(all, o)
		}
	}
}

// A real Kubernetes accepts the chart in a namespace that enforces the restricted profile, and its controllers create the pods.
func TestKubernetesAcceptsTheChart(t *testing.T) {
	t.Parallel()
	cluster := &kubetest.Server{}
	cluster.RequireStarted(t)
	t.Cleanup(cluster.Stop)
	cluster.StartControllers(t)
	admin := cluster.Admin(t)
	config, err := clientcmd.RESTConfigFromKubeConfig(kubetest.Kubeconfig(cluster.URL, cluster.CA, cluster.CA, "admin", "system:masters"))
	if err != nil {
		t.Fatal(err)
	}
	objects, err := dynamic.NewForConfig(config)
	if err != nil {
		t.Fatal(err)
	}
	mapper := restmapper.NewDeferredDiscoveryRESTMapper(memory.NewMemCacheClient(admin.Discovery()))

	for name, set := range map[string][]string{
		"one":       {"image=registry.example.com/talos-manager:1", "host=tm.example.com", "secret=manager", "ingress.enabled=true", "ingress.tlsSecret=tls", "env.TRUSTED_PROXIES=10.0.0.0/8", "nodes.kms=30050", "nodes.logs=30044", "nodes.mirror=30500"},
		"several":   {"image=registry.example.com/talos-manager:1", "host=tm.example.com", "secret=manager", "replicas=3", "backupClaim=backups", "nodes.type=LoadBalancer", "nodes.kms=4050"},
		"restoring": {"image=registry.example.com/talos-manager:1", "host=tm.example.com", "secret=manager", "replicas=3", "restore=true", "storage.folder=restored"},
	} {
		space := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{"pod-security.kubernetes.io/enforce": "restricted"}}}
		if _, err := admin.CoreV1().Namespaces().Create(t.Context(), space, metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
		account := &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Name: "default"}}
		if _, err := admin.CoreV1().ServiceAccounts(name).Create(t.Context(), account, metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
		all, err := renderChart(t, set...)
		if err != nil {
			t.Fatal(err)
		}
		for _, o := range all {
			kind, err := mapper.RESTMapping(o.GroupVersionKind().GroupKind(), o.GroupVersionKind().Version)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := objects.Resource(kind.Resource).Namespace(name).Create(t.Context(), o, metav1.CreateOptions{FieldValidation: "Strict"}); err != nil {
				t.Errorf("%s: %s %s: %v", name, o.GetKind(), o.GetName(), err)
			}
		}
		want := map[string]int{"one": 1, "several": 3, "restoring": 1}[name]
		eventually(t, name+" has its pods", func() bool {
			pods, err := admin.CoreV1().Pods(name).List(t.Context(), metav1.ListOptions{})
			return err == nil && len(pods.Items) == want
		})
	}
}

// etcd snapshots pass through the ingress, and nginx limits bodies to one megabyte by default.
func TestTheIngressAcceptsSnapshotsOfAnySize(t *testing.T) {
	t.Parallel()
	all, err := renderChart(t, "image=x", "host=tm.example.com", "secret=x", "ingress.enabled=true", "ingress.annotations.mine=stays")
	if err != nil {
		t.Fatal(err)
	}
	i := slices.IndexFunc(all, func(o *unstructured.Unstructured) bool { return o.GetKind() == "Ingress" })
	if i < 0 {
		t.Fatal("there is no ingress")
	}
	if has := all[i].GetAnnotations(); has["nginx.ingress.kubernetes.io/proxy-body-size"] != "0" || has["mine"] != "stays" {
		t.Errorf("its annotations are %v", has)
	}
}

func TestTheChartAcceptsLogsOverTCPAndUDP(t *testing.T) {
	t.Parallel()
	all, err := renderChart(t, "image=x", "host=tm.example.com", "secret=x", "nodes.logs=30044", "nodes.kms=30050")
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, o := range all {
		if o.GetKind() != "Service" || !strings.HasSuffix(o.GetName(), "-nodes") {
			continue
		}
		ports, _, _ := unstructured.NestedSlice(o.Object, "spec", "ports")
		for _, p := range ports {
			port := p.(map[string]any)
			got = append(got, fmt.Sprintf("%v:%v/%v", port["nodePort"], port["port"], port["protocol"]))
		}
	}
	if want := []string{"30050:30050/TCP", "30044:30044/TCP", "30044:30044/UDP"}; !slices.Equal(got, want) {
		t.Errorf("the ports are %v, want %v", got, want)
	}
}

func TestTheChartSaysWhatIsMissing(t *testing.T) {
	t.Parallel()
	for missing, set := range map[string][]string{
		"set image": {"host=tm.example.com", "secret=x"}, "set host": {"image=x", "secret=x"}, "set secret": {"image=x", "host=tm.example.com"},
	} {
		if _, err := renderChart(t, set...); err == nil || !strings.Contains(err.Error(), missing) {
			t.Errorf("%s: %v", missing, err)
		}
	}
}

// systemd finds no error in the unit, and the unit leaves the program few privileges.
func TestTheUnitIsHardened(t *testing.T) {
	tier.Integration(t, tier.Tools)
	t.Parallel()
	if _, err := exec.LookPath("systemd-analyze"); err != nil {
		tier.Missing(t, "%v", err)
	}
	unit, err := os.ReadFile("../../deploy/systemd/talos-manager.service")
	if err != nil {
		t.Fatal(err)
	}
	file := t.TempDir() + "/talos-manager.service"
	if err := os.WriteFile(file, bytes.ReplaceAll(unit, []byte("/usr/bin/talos-manager"), []byte(binaryPath(t))), 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := exec.CommandContext(t.Context(), "systemd-analyze", "verify", "--man=no", file).CombinedOutput()
	if ours := slices.DeleteFunc(strings.Split(string(out), "\n"), func(l string) bool { return !strings.Contains(l, "talos-manager") }); len(ours) > 0 {
		t.Errorf("verify: %v\n%s", err, strings.Join(ours, "\n"))
	}
	out, err = exec.CommandContext(t.Context(), "systemd-analyze", "security", "--offline=yes", "--no-pager", file).CombinedOutput()
	m := regexp.MustCompile(`exposure level for \S+: ([0-9.]+)`).FindSubmatch(out)
	if m == nil {
		t.Fatalf("security: %v\n%s", err, out)
	}
	if exposure, err := strconv.ParseFloat(string(m[1]), 64); err != nil || exposure > 2 {
		t.Errorf("the exposure is %s\n%s", m[1], out)
	}
}
