// Package extract reads machine configs that other tools made. It finds their cluster and versions, and the settings that our
// config would lack. Those become patches, so that a running cluster is recorded as it runs.
//
//	config -> ReadCluster: name, endpoint, versions, role
//	config -> DetectForm: the Talos version whose fields and documents it uses; ours then uses them too
//	config -> DiffSettings against ours -> patches that make ours equivalent
//
// Secrets, endpoint, versions and the disk are stored in records. The package does no I/O.
package extract
