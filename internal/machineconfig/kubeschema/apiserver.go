package kubeschema

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/validation"
)

const apiServerFailure = "kube-apiserver would never start"

// checkAPIServer checks the files that Talos writes for kube-apiserver. If an argument replaces one of these files, only Talos'
// decoding of it is checked.
func (k *checker) checkAPIServer() {
	c := k.config.K8sAPIServerConfig()
	if c == nil {
		return
	}
	args := c.ExtraArgs()
	program := k.programDecoder("kube-apiserver", c.Image(), apiServerFailure).strict()

	if audit := k.config.K8sAuditPolicyConfig(); audit != nil {
		top := k.newFile("audit policy", audit.Configuration(), apiServerFailure)
		k.talosDecoder(controlPlaneFailure).strict().decode(top, "audit.Policy")
		if args["audit-policy-file"] == nil {
			checkAuditPolicy(top)
		}
	}

	podSecurity := args["admission-control-config-file"] == nil && !strings.Contains(strings.Join(args["disable-admission-plugins"], ","), "PodSecurity")
	for _, plugin := range k.config.K8sAdmissionControlPluginConfigs() {
		top := k.newFile("settings of the admission plugin PodSecurity", plugin.Configuration(), apiServerFailure)
		typed := !top.get("apiVersion").isEmpty() && !top.get("kind").isEmpty() // machineconfig rejects untyped settings as a whole
		if podSecurity && plugin.Name() == "PodSecurity" && typed {
			program.decode(top, "pod-security-admission.PodSecurityConfiguration")
			checkPodSecurity(top)
		}
	}

	for _, authorizer := range k.config.K8sAuthorizerConfigs() {
		top := k.newFile("webhook of the authorizer "+authorizer.Name(), authorizer.Webhook(), apiServerFailure)
		k.talosDecoder(controlPlaneFailure).decode(top, "apiserver.WebhookConfiguration")
		if authorizer.Type() == "Webhook" && !top.isEmpty() && args["authorization-mode"] == nil {
			checkWebhook(top)
		}
	}

	if auth := k.config.K8sAuthenticationConfig(); auth != nil && c.UseAuthenticationConfig() && args["authentication-config"] == nil {
		top := k.newFile("authentication configuration", auth.Configuration(), apiServerFailure)
		program.decode(top, "apiserver.AuthenticationConfiguration")
		checkAuthentication(top)
	}

	if encryption := k.config.K8sEtcdEncryptionConfig(); encryption != nil {
		top := k.newFile("encryption configuration", encryption.EtcdEncryptionConfig(), apiServerFailure)
		k.talosDecoder(apiServerFailure).strict().decode(top, "apiserver.EncryptionConfiguration")
	}
}

// checkAuditPolicy follows LoadPolicyFromBytes and ValidatePolicy in k8s.io/apiserver.
func checkAuditPolicy(top value) {
	stages := func(v value) {
		for _, stage := range v.get("omitStages").items() {
			stage.checkOneOf("RequestReceived", "ResponseStarted", "ResponseComplete", "Panic")
		}
	}

	top.get("apiVersion").requireOneOf("audit.k8s.io/v1")
	top.get("kind").checkOneOf("Policy")
	top.get("rules").require("write rules: [{level: None}] to log nothing")
	stages(top)
	for _, rule := range top.get("rules").items() {
		rule.get("level").requireOneOf("None", "Metadata", "Request", "RequestResponse")
		stages(rule)

		urls := rule.get("nonResourceURLs")
		if len(urls.items()) > 0 && (!rule.get("resources").isEmpty() || !rule.get("namespaces").isEmpty()) {
			urls.reject("is in one rule with resources or namespaces", "write two rules")
		}
		for _, url := range urls.stringItems() {
			if url != "*" && (!strings.HasPrefix(url, "/") || strings.Contains(url[:len(url)-1], "*")) {
				urls.reject(fmt.Sprintf("cannot have %q", url), "write a path that begins with a slash, with a star only at its end")
			}
		}

		for _, resources := range rule.get("resources").items() {
			if group := resources.get("group"); !group.isEmpty() && !group.equals("*") {
				group.checkWith(validation.IsDNS1123Subdomain, `write the API group without a version, such as apps, or "" for the core group`)
			}
			if !resources.get("resourceNames").isEmpty() {
				resources.get("resources").require("name the resources that resourceNames is about")
			}
		}
	}
}

var policyVersion = regexp.MustCompile(`^(latest|v1\.(0|[1-9]\d*))$`)

// checkPodSecurity follows admission/api/validation in k8s.io/pod-security-admission.
func checkPodSecurity(top value) {
	const group = "pod-security.admission.config.k8s.io/"
	top.get("apiVersion").checkOneOf(group+"v1", group+"v1beta1", group+"v1alpha1")
	top.get("kind").checkOneOf("PodSecurityConfiguration")

	for _, mode := range []string{"enforce", "audit", "warn"} {
		top.get("defaults", mode).checkOneOf("privileged", "baseline", "restricted")
		version := top.get("defaults", mode+"-version")
		if text, ok := version.text(); ok && text != "" && !policyVersion.MatchString(text) {
			version.reject(fmt.Sprintf("cannot be %q", text), "write latest, or a minor version such as v1.34")
		}
	}

	exemptions := top.get("exemptions")
	for _, list := range []string{"namespaces", "runtimeClasses", "usernames"} {
		exemptions.get(list).checkUnique()
	}
	for _, namespace := range exemptions.get("namespaces").items() {
		namespace.checkWith(validation.IsDNS1123Label, "write the whole name of one namespace for each item")
	}
}

// checkWebhook follows ValidateWebhookConfiguration in k8s.io/apiserver.
func checkWebhook(top value) {
	top.get("timeout").require("write timeout: 3s")
	top.get("timeout").checkDurationRange(time.Nanosecond, 30*time.Second)
	top.get("subjectAccessReviewVersion").requireOneOf("v1", "v1beta1")
	top.get("failurePolicy").requireOneOf("NoOpinion", "Deny")
	if !top.get("matchConditions").isEmpty() {
		top.get("matchConditionSubjectAccessReviewVersion").requireOneOf("v1")
	}

	connection := top.get("connectionInfo")
	connection.get("type").requireOneOf("InClusterConfig", "KubeConfigFile")
	if connection.get("type").equals("KubeConfigFile") {
		connection.get("kubeConfigFile").require("write the absolute path of the file in the pod of kube-apiserver")
	}
}

// checkAuthentication follows ValidateAuthenticationConfiguration in k8s.io/apiserver. It does not compile expressions.
func checkAuthentication(top value) {
	top.get("jwt").checkUnique("issuer", "url")
	for _, jwt := range top.get("jwt").items() {
		url, audiences := jwt.get("issuer", "url"), jwt.get("issuer", "audiences")
		url.require("write the https address of the issuer")
		if text, ok := url.text(); ok && text != "" && !strings.HasPrefix(strings.ToLower(text), "https:") {
			url.reject("is not an https address", "write the issuer as its tokens name it, with https://")
		}
		audiences.require("write the client ID that the tokens are for")
		if len(audiences.items()) > 1 {
			jwt.get("issuer", "audienceMatchPolicy").requireOneOf("MatchAny")
		}

		username := jwt.get("claimMappings", "username")
		if username.get("expression").isEmpty() {
			username.get("claim").require(`write claim: sub and prefix: "" below username, or an expression`)
		}
		for _, mapping := range []value{username, jwt.get("claimMappings", "groups")} {
			switch claim := mapping.get("claim"); {
			case !isString(claim) || claim.isEmpty():
			case !mapping.get("expression").isEmpty():
				mapping.reject("has both claim and expression", "leave one of the two out")
			case mapping.get("prefix").raw == nil:
				claim.reject("has no prefix", `write prefix: "" beside it if you want none`)
			}
		}
	}
}
