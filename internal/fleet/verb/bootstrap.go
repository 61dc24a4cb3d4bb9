package verb

import "time"

// Bootstrap starts etcd in a new cluster. It runs once per cluster.
var Bootstrap = Verb{
	Kind: "cluster.bootstrap", Title: "Bootstrap etcd", ProgressTitle: "Bootstrapping", Noun: "bootstrap", HandWritten: true, Part: "etcd",
	RetryStep: "choose the control plane", // the chosen one may be gone
	RetryHelp: "Selects a control plane again. Existing etcd data is kept.",
	Duration:  3 * time.Minute,
}
