package kubeschema

// checkCredentialProviders follows validateCredentialProviderConfig in pkg/credentialprovider/plugin.
func (ck *checker) checkCredentialProviders() {
	c := ck.config.K8sCredentialProviderConfig()
	if c == nil || len(c.Configuration()) == 0 {
		return
	}
	failure := neverStartsMessage("the kubelet")
	root := ck.newFile("credential provider configuration", c.Configuration(), failure)
	ck.talosDecoder(failure).decode(root, "kubelet.CredentialProviderConfig")

	versions := func(group string) []string { return []string{group + "/v1", group + "/v1beta1", group + "/v1alpha1"} }
	root.get("apiVersion").requireOneOf(versions("kubelet.config.k8s.io")...)
	root.get("kind").requireOneOf("CredentialProviderConfig")
	root.get("providers").require("list at least one provider, or remove the configuration")
	for _, provider := range root.get("providers").items() {
		provider.get("name").require("specify the binary that a system extension provides, such as ecr-credential-provider")
		provider.get("apiVersion").requireOneOf(versions("credentialprovider.kubelet.k8s.io")...)
		provider.get("matchImages").require("list the registries that the provider is for")
		provider.get("defaultCacheDuration").require("set defaultCacheDuration: 12h")
	}
}
