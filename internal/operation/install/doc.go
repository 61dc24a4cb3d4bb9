// Package install puts Talos on servers and joins them to their clusters: rescue system, disks, image, config, first boot.
// Package operation has the shared parts.
//
// No data on a disk is lost before "write the image". An image and a machine config go only to the machine that they are meant for.
//
// # How a server is installed
//
//  1. talos-manager server install db-1, the web page and the demo all call POST /api/v1/servers/db-1/install, or the
//     method behind it, install.Operations.Install. It refuses problems that the records already show: the server has
//     no cluster, has an invalid config, or is already a node.
//  2. The engine writes a pending operation to the journal. A database index allows one active operation per server.
//     River notifies a replica. In case the notification is lost, each replica also polls the journal every two
//     seconds.
//  3. The replica that claims the operation runs its steps until one has to wait. Every write carries the claim's
//     revision, so a replica that lost its claim can no longer write. installSteps in install.go lists the steps: check
//     the records → ask for the rescue system → boot it → reach it → read the facts → choose the disk → release the
//     disk → "write the image" → write the boot data → clear the way for the boot → boot Talos → hand over the config →
//     wait for the control plane → check the node → wait for Kubernetes → label the node.
//  4. "reach the rescue system" accepts only the SSH host keys that Robot publishes for this boot. The Cloud publishes
//     no keys. There, the first key is trusted for the whole operation, and each session checks the machine's server
//     number. operation/machine.go describes how each kind of server is identified. A node's identity is checked before
//     each call that deletes, writes or stops something.
//  5. "choose the disk" refuses a UUID that is not unique. It then calls verdict, as the plan and the dry run do. The
//     operation asks a user before it deletes data that the disk policy does not cover. It also asks before it hides a
//     system on another disk that would boot instead of Talos (docs/development/decisions/leftovers.md). The answer names each of
//     these disks by serial number. The wizard confirms in advance, by serial number and contents; the install still
//     asks if it finds anything else.
//  6. "write the image" runs detached in the rescue system, under a lock with the operation's id, and reads everything
//     back. If the manager crashes, the write continues, and a second writer is refused. The image comes from the
//     factory or from imagecache (docs/development/decisions/image-cache.md).
//  7. "write the boot data" writes a one-time code to the META partition, and stores its hash in the database. GET
//     /config then serves this server's machine config to a request with this code and the right UUID. Every refusal is
//     recorded as an event (docs/development/decisions/first-boot.md). If the server cannot reach the manager, there is no code,
//     and "hand over the config" pushes the config to Talos in maintenance mode. fleet.DefaultDelivery decides this
//     once, when the install is requested.
//  8. A server with own extensions, or with the Talos of an earlier node on its disk, first gets a "standalone" config:
//     it joins neither Kubernetes nor etcd. The install upgrades it, and then applies the full config (upgrade.go).
//  9. Meanwhile, the operation cluster.bootstrap waits for the first control plane. It records the chosen node before
//     it starts etcd there. It starts nothing if etcd has data anywhere in the cluster.
//  10. After the install, reconcile monitors the node.
package install
