// Package modernise rewrites patches for older Talos versions into the form of a given version. It then proves that the result
// is equivalent, or reports the differences.
//
//	text -> documents or operations (text.go, operations.go) -> one rule per legacy field (rules.go)
//	     -> new documents, orphaned comments at the top (output.go)
//	     -> both patches applied and compared (proof.go, base.go, view.go, effect.go)
//
// It leaves fields that the version accepts unchanged, unless Options.IncludeDeprecated is set. It preserves comments and
// ${variables}, and never drops a value without a note. It rejects text that is not a patch, but leaves the validation of
// patches to the linter. It does no I/O.
package modernise
