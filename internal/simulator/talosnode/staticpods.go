package talosnode

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/simulator/talosnode/resources"
)

const apiServerPod = "kube-apiserver"

// staticPodSet is a control plane's static pods. Each runs the image of the config that it started with. Talos rewrites a pod
// when its section of the config changes, and the kubelet replaces it. A kubelet that restarts with a new version restarts all
// of them, and a changed scheduler also restarts the API server.
type staticPodSet struct {
	*staticPodState
	changes chan struct{} // signals a new config
}

type staticPodState struct {
	mu              sync.Mutex
	image           map[string]string // running or being pulled
	lastRunImage    map[string]string
	waitReason      map[string]string // why a pod is not running
	replacing       map[string]bool
	stopAPIServer   context.CancelFunc
	initialVersion  string         // of the binaries in the first images
	kubeletVersion  string         // at its last start
	secretsVersions map[string]int // version of each pod's credentials
}

func newStaticPodSet() staticPodSet {
	return staticPodSet{&staticPodState{image: map[string]string{}, lastRunImage: map[string]string{}, waitReason: map[string]string{}, replacing: map[string]bool{}, secretsVersions: map[string]int{}}, make(chan struct{}, 1)}
}

// markAPIServerStarted records the function that stops the API server.
func (p *staticPodState) markAPIServerStarted(stop context.CancelFunc) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stopAPIServer, p.replacing[apiServerPod] = stop, false
}

// restartAPIServer stops the API server, so that it restarts with the config's image.
func (p *staticPodState) restartAPIServer() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stopAPIServer != nil {
		p.replacing[apiServerPod] = true
		p.stopAPIServer()
	}
}

// view returns the pods' status as the kubelet reports it.
func (p *staticPodState) view(serving, quorum bool, since time.Time) (pods []resources.StaticPod) {
	p.mu.Lock()
	defer p.mu.Unlock()
	apiServerRestarting := p.replacing[apiServerPod] || p.waitReason[apiServerPod] != ""
	for _, name := range staticPodNames {
		pods = append(pods, resources.StaticPod{
			Name: name, Image: p.image[name], Running: serving || apiServerRestarting, Healthy: (serving || apiServerRestarting && name != apiServerPod) && quorum && !p.replacing[name] && p.waitReason[name] == "",
			Since: since, WaitReason: p.waitReason[name], SecretsVersion: p.secretsVersions[name],
		})
	}
	return pods
}

// desiredImage returns the config's image for a static pod.
func (k *kubeRuntime) desiredImage(name string) string {
	c := k.node.config()
	switch name {
	case apiServerPod:
		if a := c.K8sAPIServerConfig(); a != nil {
			return a.Image()
		}
	case "kube-controller-manager":
		if m := c.K8sControllerManagerConfig(); m != nil {
			return m.Image()
		}
	case "kube-scheduler":
		if s := c.K8sSchedulerConfig(); s != nil {
			return s.Image()
		}
	}
	return "registry.k8s.io/" + name + ":" + k.version()
}

func (k *kubeRuntime) currentImages() map[string]string {
	k.staticPods.mu.Lock()
	defer k.staticPods.mu.Unlock()
	return maps.Clone(k.staticPods.image)
}

// secretsVersion returns the version of the credentials that a pod runs with.
func (p *staticPodState) secretsVersion(name string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.secretsVersions[name]
}

// tryStartPod updates a static pod to the config's image and arguments. It returns false if the caller must retry, because the
// image is missing or the API server exited at once.
func (k *kubeRuntime) tryStartPod(ctx context.Context, name string) bool {
	image, version, p := k.desiredImage(name), k.currentCredentials().Version, k.staticPods
	crashes := map[string]string{}
	for _, pod := range staticPodNames {
		crashes[pod] = k.podCrashStatus(pod)
	}

	p.mu.Lock()
	p.secretsVersions[name] = version
	pullFails := k.node.machine.CurrentFaults().PodPullFails == name && p.lastRunImage[name] != "" && p.lastRunImage[name] != image
	p.image[name], p.waitReason[name] = image, crashes[name]
	if pullFails {
		p.waitReason[name] = `ImagePullBackOff: Back-off pulling image "` + image + `"`
	} else {
		p.lastRunImage[name] = image
	}
	for _, other := range staticPodNames { // pods that never ran start along with it
		if p.image[other] == "" {
			p.image[other], p.secretsVersions[other], p.waitReason[other] = k.desiredImage(other), version, crashes[other]
			p.lastRunImage[other] = p.image[other]
		}
	}
	if p.initialVersion == "" {
		p.initialVersion = imageTag(image)
	}
	p.mu.Unlock()
	k.node.schedulePublish()
	mustRetry := pullFails || name == apiServerPod && crashes[name] != ""
	if mustRetry {
		k.node.sleep(ctx, 10*time.Second)
	}
	return !mustRetry
}

// apiServerVersion returns the version that the API server reports.
func (k *kubeRuntime) apiServerVersion() string {
	k.staticPods.mu.Lock()
	defer k.staticPods.mu.Unlock()
	if k.node.machine.CurrentFaults().StaleKubeBinaries {
		return k.staticPods.initialVersion
	}
	return imageTag(k.staticPods.image[apiServerPod])
}

// recordKubeletStart returns the version that the kubelet starts with. A new version restarts the static pods.
func (k *kubeRuntime) recordKubeletStart() string {
	p, version := k.staticPods, k.version()
	p.mu.Lock()
	previous := p.kubeletVersion
	if previous != "" && (k.node.machine.CurrentFaults().KubeletIgnoresUpgrade || k.node.machine.CurrentFaults().StaleKubeBinaries) {
		version = previous
	}
	p.kubeletVersion = version
	p.mu.Unlock()
	if previous != "" && previous != version && k.node.isControlPlane() {
		p.restartAPIServer()
	}
	return version
}

// replaceChangedPods watches the config and replaces a static pod when its image, its CAs or the validity of its arguments changes.
func (k *kubeRuntime) replaceChangedPods(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-k.staticPods.changes:
		}
		images, secretsVersion := k.currentImages(), k.currentCredentials().Version
		changed := slices.DeleteFunc(slices.Clone(staticPodNames), func(name string) bool {
			same := images[name] == k.desiredImage(name) && k.staticPods.secretsVersion(name) == secretsVersion && k.staticPods.isCrashLooping(name) == (k.podStartError(name) != nil)
			return images[name] == "" || same
		})
		if len(changed) == 0 {
			continue
		}
		if !k.node.sleep(ctx, podChangeDelay) {
			return
		}
		for _, name := range changed {
			if name != apiServerPod {
				k.replacePod(ctx, name)
			}
		}
		if slices.Contains(changed, apiServerPod) || slices.Contains(changed, "kube-scheduler") {
			k.staticPods.restartAPIServer()
		}
	}
}

// replacePod replaces a static pod other than the API server.
func (k *kubeRuntime) replacePod(ctx context.Context, name string) {
	k.staticPods.mu.Lock()
	k.staticPods.replacing[name] = true
	k.staticPods.mu.Unlock()
	k.node.schedulePublish()
	for !k.tryStartPod(ctx, name) && ctx.Err() == nil {
	}
	k.node.sleep(ctx, podsStopTime)
	k.staticPods.mu.Lock()
	k.staticPods.replacing[name] = false
	k.staticPods.mu.Unlock()
	k.node.schedulePublish()
}
