package kubeschema

// checkProxy checks the file of kube-proxy, which exists since Talos 1.14. Talos checks its types, and kube-proxy ignores unknown fields.
func (k *checker) checkProxy() {
	c := k.config.K8sProxyConfig()
	if c == nil || !c.Enabled() || !c.UseConfigFile() || len(c.Config()) == 0 {
		return
	}
	failure := neverStartsMessage("kube-proxy")
	top := k.newFile("configuration of kube-proxy", c.Config(), failure)
	k.programDecoder("kube-proxy", c.Image(), failure).decode(top, "kube-proxy.KubeProxyConfiguration")
	if c.ExtraArgs()["proxy-mode"] == nil {
		top.get("mode").checkOneOf("nftables", "iptables", "ipvs")
	}
}
