// Package extension creates, checks and builds Talos system extensions, above all extensions with a service: a privileged
// container that Talos runs itself, before and alongside Kubernetes.
//
// An extension is a directory:
//
//	manifest.yaml                              name, version, author, description, supported Talos versions
//	rootfs/usr/local/etc/containers/NAME.yaml  the service: program, dependencies, mounts
//	rootfs/usr/local/lib/containers/NAME/…     the root file system of its container
//	rootfs-amd64/…, rootfs-arm64/…             files for one architecture, on top of rootfs
//
// Init creates such a directory. Lint reports, by file, line and field, everything that would make Talos reject the extension or
// keep its service from starting. Build makes reproducible images, which Images.Write stores and Images.Push uploads.
// For the manager's own installers, LintArchive reads an uploaded directory, Record identifies it, and WriteSquashfs packs it.
//
// Talos' own types, loader and validation (machinery's packages extensions and extensions/services) decide what is valid. Our
// checks run first, because Talos stops at the first error, reports no line numbers, ignores unknown fields, and logs a
// service's problems only on the node. This package compiles and downloads nothing: an extension's programs come from elsewhere.
package extension
