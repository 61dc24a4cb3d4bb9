package kubeschema

// checkProxy checks the file of kube-proxy, which exists since Talos 1.14. Talos checks its types, and kube-proxy ignores unknown fields.
func (ck *checker) checkProxy() {
	c := ck.config.K8sProxyConfig()
	if c == nil || !c.Enabled() || !c.UseConfigFile() || len(c.Config()) == 0 {
		return
	}
	failure := neverStartsMessage("kube-proxy")
	root := ck.newFile("kube-proxy configuration", c.Config(), failure)
	ck.programDecoder("kube-proxy", c.Image(), failure).decode(root, "kube-proxy.KubeProxyConfiguration")
	if c.ExtraArgs()["proxy-mode"] == nil {
		root.get("mode").checkOneOf("nftables", "iptables", "ipvs")
	}
}
