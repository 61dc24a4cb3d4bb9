// Package patches manages the inputs of machine configs: layers of patches and variables, with their history. Renderer renders
// machine configs from the records for the whole program. Layers shows, plans and saves changes.
//
// Each change is tried on every affected server, and then written in one transaction with its event. A change that would break a
// server is rejected or saved as a draft. Package manage decides about other records and tries its changes here. This package
// contacts no server itself, and its reports about patches contain no secrets.
//
// New patches pass CheckLimits first. Code behind that check parses with yamlnode.Stored, because stored patches may
// exceed the limits.
//
// # How a machine config is rendered
//
//  1. patches.Renderer reads a server's records at one point in time: its cluster, layers (cluster, role, config,
//     server), variables and schematic. The result is a machineconfig.Input, which holds exactly the inputs of a
//     machine config. It has two Talos versions. The first is the node's running version, or the wanted version before
//     an install. The second selects the format of the cluster's configs. An upgrade changes only the first.
//  2. machineconfig substitutes the variables; a value never changes the YAML around it. It checks each patch against
//     the node's Talos version, applies the patches in order with Siderolabs' merge function, and validates the result.
//     The result is cached under the hash of its input, so it is never stale.
//  3. machineconfig.Cache.CheckForNode checks the config against the node's last observed addresses, disks and taints
//     (fleet.Observed). Each check is a pure function that returns problems. To find a problem's patch and line, it
//     repeats with parts of the patches left out.
//  4. A save checks the change on every affected server, in the transaction that writes it. If the change would break a
//     server, the save is refused, and you can keep the change as a draft. A plan is the same check without the write,
//     and machineconfig/diff compares the results.
//  5. bootconfig serves the machine config to the booting server. One transaction records all concurrent requests, and
//     checks that no record has changed since rendering. The response starts only when that transaction is on disk
//     (docs/development/decisions/boot-storm.md).
package patches
