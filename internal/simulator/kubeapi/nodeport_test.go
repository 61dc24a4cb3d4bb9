package kubeapi_test

import (
	"fmt"
	"net/http"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

func TestAPodOnANodeThatIsDownFailsItsShareOfRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1)
		firstDown, secondDown := make(chan struct{}), make(chan struct{})
		stopKubelet := l.startKubelet("w-1", func(k *world.Kubelet) { k.HostAddresses, k.Down = k.Addresses, firstDown })
		l.startKubelet("w-2", func(k *world.Kubelet) {
			k.Addresses, k.Down = []netip.Addr{netip.MustParseAddr("10.0.0.3")}, secondDown
		})
		core, web := l.adminClient().CoreV1(), map[string]string{"app": "web"}
		for _, node := range []string{"w-1", "w-2"} {
			l.must(core.Pods("default").Create(t.Context(), &corev1.Pod{
				ObjectMeta: metav1.ObjectMeta{Name: node, Labels: web},
				Spec:       corev1.PodSpec{NodeName: node, Containers: []corev1.Container{{Name: "web", Image: "web"}}},
			}, metav1.CreateOptions{}))
		}
		l.must(core.Services("default").Create(t.Context(), &corev1.Service{
			ObjectMeta: metav1.ObjectMeta{Name: "web"},
			Spec:       corev1.ServiceSpec{Selector: web, Type: "NodePort", Ports: []corev1.ServicePort{{Port: 80, NodePort: 30080}}},
		}, metav1.CreateOptions{}))

		client := http.Client{Transport: &http.Transport{DialContext: l.world.Net.DialContext, DisableKeepAlives: true}}
		getTwice := func() string {
			statuses := map[int]int{}
			for range 2 {
				if response, err := client.Get("http://10.0.0.2:30080"); err == nil && response.Body.Close() == nil {
					statuses[response.StatusCode]++
				}
			}
			return fmt.Sprint(statuses)
		}
		l.world.Sleep(t.Context(), time.Minute)
		if got := getTwice(); got != "map[200:2]" {
			t.Errorf("with both nodes up, the statuses are %s", got)
		}
		stopKubelet()
		if got := getTwice(); got != "map[200:2]" {
			t.Errorf("while a kubelet restarts, the statuses are %s", got)
		}
		close(secondDown)
		if got := getTwice(); got != "map[200:1 502:1]" {
			t.Errorf("with one node down, the statuses are %s", got)
		}
		close(firstDown)
		synctest.Wait()
		freed, err := l.world.Net.Listen("10.0.0.2:30080")
		if err != nil {
			t.Fatalf("the port outlived its machine: %v", err)
		}
		l.must(nil, freed.Close())
	})
}
