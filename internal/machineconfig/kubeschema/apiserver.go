package kubeschema

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/validation"
)

const apiServerFailure = "kube-apiserver would fail to start"

// checkAPIServer checks the files that Talos writes for kube-apiserver. If an argument replaces one of these files, only Talos'
// decoding of it is checked.
func (ck *checker) checkAPIServer() {
	c := ck.config.K8sAPIServerConfig()
	if c == nil {
		return
	}
	args := c.ExtraArgs()
	program := ck.programDecoder("kube-apiserver", c.Image(), apiServerFailure).strict()

	if audit := ck.config.K8sAuditPolicyConfig(); audit != nil {
		root := ck.newFile("audit policy", audit.Configuration(), apiServerFailure)
		ck.talosDecoder(controlPlaneFailure).strict().decode(root, "audit.Policy")
		if args["audit-policy-file"] == nil {
			checkAuditPolicy(root)
		}
	}

	podSecurity := args["admission-control-config-file"] == nil && !strings.Contains(strings.Join(args["disable-admission-plugins"], ","), "PodSecurity")
	for _, plugin := range ck.config.K8sAdmissionControlPluginConfigs() {
		root := ck.newFile("settings of the admission plugin PodSecurity", plugin.Configuration(), apiServerFailure)
		typed := !root.get("apiVersion").isEmpty() && !root.get("kind").isEmpty() // machineconfig rejects untyped settings as a whole
		if podSecurity && plugin.Name() == "PodSecurity" && typed {
			program.decode(root, "pod-security-admission.PodSecurityConfiguration")
			checkPodSecurity(root)
		}
	}

	for _, authorizer := range ck.config.K8sAuthorizerConfigs() {
		root := ck.newFile("webhook of the authorizer "+authorizer.Name(), authorizer.Webhook(), apiServerFailure)
		ck.talosDecoder(controlPlaneFailure).decode(root, "apiserver.WebhookConfiguration")
		if authorizer.Type() == "Webhook" && !root.isEmpty() && args["authorization-mode"] == nil {
			checkAuthorizerWebhook(root)
		}
	}

	if auth := ck.config.K8sAuthenticationConfig(); auth != nil && c.UseAuthenticationConfig() && args["authentication-config"] == nil {
		root := ck.newFile("authentication configuration", auth.Configuration(), apiServerFailure)
		program.decode(root, "apiserver.AuthenticationConfiguration")
		checkAuthentication(root)
	}

	if encryption := ck.config.K8sEtcdEncryptionConfig(); encryption != nil {
		root := ck.newFile("encryption configuration", encryption.EtcdEncryptionConfig(), apiServerFailure)
		ck.talosDecoder(apiServerFailure).strict().decode(root, "apiserver.EncryptionConfiguration")
	}
}

// checkAuditPolicy follows LoadPolicyFromBytes and ValidatePolicy in k8s.io/apiserver.
func checkAuditPolicy(policy value) {
	stages := func(v value) {
		for _, stage := range v.get("omitStages").items() {
			stage.checkOneOf("RequestReceived", "ResponseStarted", "ResponseComplete", "Panic")
		}
	}

	policy.get("apiVersion").requireOneOf("audit.k8s.io/v1")
	policy.get("kind").checkOneOf("Policy")
	policy.get("rules").require("set rules: [{level: None}] to log nothing")
	stages(policy)
	for _, rule := range policy.get("rules").items() {
		rule.get("level").requireOneOf("None", "Metadata", "Request", "RequestResponse")
		stages(rule)

		urls := rule.get("nonResourceURLs")
		if len(urls.items()) > 0 && (!rule.get("resources").isEmpty() || !rule.get("namespaces").isEmpty()) {
			urls.reject("cannot share a rule with resources or namespaces", "use two rules")
		}
		for _, url := range urls.stringItems() {
			if url != "*" && (!strings.HasPrefix(url, "/") || strings.Contains(url[:len(url)-1], "*")) {
				urls.reject(fmt.Sprintf("cannot have %q", url), "use a path that begins with a slash, with * only at the end")
			}
		}

		for _, resources := range rule.get("resources").items() {
			if group := resources.get("group"); !group.isEmpty() && !group.equals("*") {
				group.checkWith(validation.IsDNS1123Subdomain, `specify the API group without a version, such as apps, or "" for the core group`)
			}
			if !resources.get("resourceNames").isEmpty() {
				resources.get("resources").require("list the resources that resourceNames applies to")
			}
		}
	}
}

var policyVersion = regexp.MustCompile(`^(latest|v1\.(0|[1-9]\d*))$`)

// checkPodSecurity follows admission/api/validation in k8s.io/pod-security-admission.
func checkPodSecurity(settings value) {
	const group = "pod-security.admission.config.k8s.io/"
	settings.get("apiVersion").checkOneOf(group+"v1", group+"v1beta1", group+"v1alpha1")
	settings.get("kind").checkOneOf("PodSecurityConfiguration")

	for _, mode := range []string{"enforce", "audit", "warn"} {
		settings.get("defaults", mode).checkOneOf("privileged", "baseline", "restricted")
		version := settings.get("defaults", mode+"-version")
		if text, ok := version.text(); ok && text != "" && !policyVersion.MatchString(text) {
			version.reject(fmt.Sprintf("cannot be %q", text), "use latest, or a minor version such as v1.34")
		}
	}

	exemptions := settings.get("exemptions")
	for _, list := range []string{"namespaces", "runtimeClasses", "usernames"} {
		exemptions.get(list).checkUnique()
	}
	for _, namespace := range exemptions.get("namespaces").items() {
		namespace.checkWith(validation.IsDNS1123Label, "specify one full namespace name per item")
	}
}

// checkAuthorizerWebhook follows ValidateWebhookConfiguration in k8s.io/apiserver.
func checkAuthorizerWebhook(webhook value) {
	webhook.get("timeout").require("set timeout: 3s")
	webhook.get("timeout").checkDurationRange(time.Nanosecond, 30*time.Second)
	webhook.get("subjectAccessReviewVersion").requireOneOf("v1", "v1beta1")
	webhook.get("failurePolicy").requireOneOf("NoOpinion", "Deny")
	if !webhook.get("matchConditions").isEmpty() {
		webhook.get("matchConditionSubjectAccessReviewVersion").requireOneOf("v1")
	}

	connection := webhook.get("connectionInfo")
	connection.get("type").requireOneOf("InClusterConfig", "KubeConfigFile")
	if connection.get("type").equals("KubeConfigFile") {
		connection.get("kubeConfigFile").require("specify the file's absolute path in the kube-apiserver pod")
	}
}

// checkAuthentication follows ValidateAuthenticationConfiguration in k8s.io/apiserver. It does not compile expressions.
func checkAuthentication(settings value) {
	settings.get("jwt").checkUnique("issuer", "url")
	for _, jwt := range settings.get("jwt").items() {
		url, audiences := jwt.get("issuer", "url"), jwt.get("issuer", "audiences")
		url.require("specify the issuer's https URL")
		if text, ok := url.text(); ok && text != "" && !strings.HasPrefix(strings.ToLower(text), "https:") {
			url.reject("is not an https URL", "specify the issuer as it appears in its tokens, with https://")
		}
		audiences.require("specify the tokens' client ID")
		if len(audiences.items()) > 1 {
			jwt.get("issuer", "audienceMatchPolicy").requireOneOf("MatchAny")
		}

		username := jwt.get("claimMappings", "username")
		if username.get("expression").isEmpty() {
			username.get("claim").require(`set claim: sub and prefix: "" under username, or an expression`)
		}
		for _, mapping := range []value{username, jwt.get("claimMappings", "groups")} {
			switch claim := mapping.get("claim"); {
			case !isString(claim) || claim.isEmpty():
			case !mapping.get("expression").isEmpty():
				mapping.reject("has both claim and expression", "remove one of them")
			case mapping.get("prefix").raw == nil:
				claim.reject("has no prefix", `add prefix: "" for no prefix`)
			}
		}
	}
}
