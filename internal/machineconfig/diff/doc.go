// Package diff compares two machine configs by document and field, and predicts whether a node can apply the change without a reboot.
//
//	d, err := diff.Compare(running, desired, key) // the differences
//	v, err := diff.Predict(d, "v1.13.9")          // their effect on a node of that version
//	fmt.Print(diff.Format(d, v))                  // for display
//
// The comparison is semantic. It ignores comments, the order of keys and documents, spelling ("60s", "1m0s"), explicit default
// values, and the order of lists that Talos treats as sets. Field types come from the machinery library; documents and fields
// unknown to it are compared as plain YAML. Secrets never leave the package: a diff shows only that they changed. The package
// does no I/O.
package diff
