// Package recipe is the catalogue of patches for common needs. Each recipe has documentation and parameters, and produces
// patches in the form of each Talos version, schematic additions and remaining manual steps.
//
// A recipe is one file in recipes/, with its purpose, pitfalls, parameters, and templates for ranges of Talos versions.
// Parameters are validated first and written only as quoted scalars, so that no value can change a patch's structure. If a Talos
// version cannot do what a recipe needs, the error names a version that can. The package does no I/O.
package recipe
