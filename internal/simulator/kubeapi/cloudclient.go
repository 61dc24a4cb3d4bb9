package kubeapi

import (
	"cmp"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
)

// CloudAPI sends a request to the simulated Hetzner Cloud. in and out are the JSON bodies, and may be nil.
type CloudAPI func(token, method, path string, in, out any) error

// cloudClient is a running container that has a Hetzner token.
type cloudClient struct {
	api CloudAPI
	pod types.UID
	env map[string]string
}

// findCloudClient returns a Ready container of the image that has a token, or nil.
func (c *cluster) findCloudClient(image string) *cloudClient {
	if c.cloud == nil {
		return nil
	}
	for _, p := range listTyped[*corev1.Pod](c, pods, "") {
		if env := c.runningEnv(p, image); env["HCLOUD_TOKEN"] != "" {
			return &cloudClient{api: c.cloud, pod: p.UID, env: env}
		}
	}
	return nil
}

// runningEnv returns the environment of a pod's container of the image, or nil if no such container runs.
func (c *cluster) runningEnv(p *corev1.Pod, image string) map[string]string {
	for _, container := range p.Spec.Containers {
		if !strings.Contains(container.Image, image) || !isPodReady(p) || c.findKubelet(p.Spec.NodeName) == nil {
			continue
		}
		env := map[string]string{}
		for _, v := range container.Env {
			env[v.Name] = v.Value
			if v.ValueFrom == nil || v.ValueFrom.SecretKeyRef == nil {
				continue
			}
			ref := v.ValueFrom.SecretKeyRef
			if s, ok := getTyped[*corev1.Secret](c, secrets, p.Namespace, ref.Name); ok {
				env[v.Name] = cmp.Or(s.StringData[ref.Key], string(s.Data[ref.Key]))
			}
		}
		return env
	}
	return nil
}

func (cc *cloudClient) call(method, path string, in, out any) error {
	return cc.api(cc.env["HCLOUD_TOKEN"], method, path, in, out)
}
