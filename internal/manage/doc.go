// Package manage implements user changes to records: accounts, servers and their assignments, clusters, schematics, extensions and rules.
// Every change is validated before it is written, and recorded in the audit log. Package patches owns the inputs of machine
// configs and checks how a change to these records affects them.
//
// This package never touches a machine. It calls external services only for validation, such as whether credentials work or a
// provider accepted a name.
package manage
