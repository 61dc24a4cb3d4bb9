package kubeschema

import "k8s.io/apimachinery/pkg/util/validation"

// checkStaticPods checks the fields and names of static pods. Talos passes all of them to the kubelet in one list, including the
// control plane's, and the kubelet rejects the list as a whole (tryDecodePodList in pkg/kubelet/config).
func (ck *checker) checkStaticPods() {
	const failure = "the kubelet would reject all static pods on the node"
	kubelet := ck.config.K8sKubeletConfig()
	if kubelet == nil {
		return
	}

	for _, pod := range ck.config.K8sStaticPodConfigs() {
		root := ck.newFile("static pod", pod.Pod(), failure)
		if root.isEmpty() {
			continue
		}
		ck.programDecoder("the kubelet", kubelet.Image(), failure).decode(root, "core.Pod")

		root.get("metadata", "name").require("set the pod's metadata.name")
		containers := root.get("spec", "containers")
		containers.require("list at least one container")
		containers.checkUnique("name")
		for _, container := range containers.items() {
			container.get("name").orDefault("").checkWith(validation.IsDNS1123Label, "use lowercase letters, digits and dashes")
			container.get("image").require("set the container image")
		}
	}
}
