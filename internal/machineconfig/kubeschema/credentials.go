package kubeschema

// checkCredentialProviders follows validateCredentialProviderConfig in pkg/credentialprovider/plugin.
func (k *checker) checkCredentialProviders() {
	c := k.config.K8sCredentialProviderConfig()
	if c == nil || len(c.Configuration()) == 0 {
		return
	}
	failure := neverStartsMessage("the kubelet")
	top := k.newFile("configuration of the credential providers", c.Configuration(), failure)
	k.talosDecoder(failure).decode(top, "kubelet.CredentialProviderConfig")

	versions := func(group string) []string { return []string{group + "/v1", group + "/v1beta1", group + "/v1alpha1"} }
	top.get("apiVersion").requireOneOf(versions("kubelet.config.k8s.io")...)
	top.get("kind").requireOneOf("CredentialProviderConfig")
	top.get("providers").require("list at least one provider, or leave the whole configuration out")
	for _, provider := range top.get("providers").items() {
		provider.get("name").require("write the name of the program that a system extension brings, such as ecr-credential-provider")
		provider.get("apiVersion").requireOneOf(versions("credentialprovider.kubelet.k8s.io")...)
		provider.get("matchImages").require("list the registries that the provider is for")
		provider.get("defaultCacheDuration").require("write defaultCacheDuration: 12h")
	}
}
