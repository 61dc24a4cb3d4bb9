package kube

import (
	"context"
	"encoding/base64"
	"maps"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// copyStringData repeats a Secret's stringData in its data. Kubernetes tracks the owners of the two separately, so
// stringData alone overwrites a rotated value without a conflict.
func copyStringData(secret map[string]any) {
	data := map[string]any{}
	encoded, _ := secret["data"].(map[string]any)
	maps.Copy(data, encoded)
	plain, _ := secret["stringData"].(map[string]any)
	for key, value := range plain {
		if text, ok := value.(string); ok {
			data[key] = base64.StdEncoding.EncodeToString([]byte(text))
			secret["data"] = data
		}
	}
}

// hideSecretValues replaces the values in two versions of a Secret, so that their diff has only the changed keys.
func hideSecretValues(before, after map[string]any) {
	oldData, _ := before["data"].(map[string]any)
	newData, _ := after["data"].(map[string]any)
	for key, value := range newData {
		if newData[key] = "(new value)"; oldData[key] == value {
			delete(oldData, key)
			delete(newData, key)
		}
	}
	for key := range oldData {
		oldData[key] = "(old value)"
	}
}

// SecretValue returns one value of a Secret, or "" if either is missing.
func (c *Cluster) SecretValue(ctx context.Context, namespace, name, key string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	secret, err := c.core.Secrets(namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return "", c.wrapUnlessNotFound(ctx, err, "read Secret "+namespace+"/"+name)
	}
	return strings.TrimSpace(string(secret.Data[key])), nil
}
