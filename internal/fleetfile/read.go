package fleetfile

import "github.com/talos-manager/talos-manager/client"

// Read parses files. The error is Problems.
func Read(files []client.File) (Fleet, error) { panic("not implemented") }

// Write returns the documents, sorted by kind and name.
func Write(f Fleet) []byte { panic("not implemented") }

// SameYAML reports whether a and b have the same meaning.
func SameYAML(a, b YAML) bool { panic("not implemented") }

// Diff compares the documents of two fleets.
func Diff(before, after Fleet) (changes []client.RecordChange, unchanged int) {
	panic("not implemented")
}
