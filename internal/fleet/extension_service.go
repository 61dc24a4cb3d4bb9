package fleet

import "strings"

// WaitsForServiceConfig reports whether a Talos service waits for its ExtensionServiceConfig, given its state and its last event.
// The event lists all that it waits for (machinery resources/runtime/condition.go).
func WaitsForServiceConfig(state, lastEvent string) bool {
	return state == "Waiting" && strings.Contains(lastEvent, "extension service config")
}

// ServiceConfigCommand returns the Remedy that adds an ExtensionServiceConfig for a service to a cluster's patches. service is the
// name in that document, without ext-.
func ServiceConfigCommand(cluster, service string) Remedy {
	return Command("recipe apply", "extension-service-config",
		"--layer", "cluster/"+cluster, "--as", service+"-config", "--set", "service="+service, "--set", "environment=NAME=VALUE")
}
