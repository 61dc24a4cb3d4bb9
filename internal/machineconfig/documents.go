package machineconfig

import (
	"errors"
	"slices"

	coreconfig "github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/container"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/machineconfig/parse"
)

// documents holds the documents of a config under construction. It patches like the library's configpatcher, but copies on
// write, because the servers of a cluster share most documents.
type documents struct {
	list []document
	memo *encodeMemo // nil if the documents may still change after encoding

	unchecked bool // see Input.SkipValidation
	copies    copyBudget
}

type document struct {
	config.Document
	shared *sharedDocument // source of an unchanged document; nil for a private copy
}

// sharedDocument is an immutable document with its encoded text.
type sharedDocument struct {
	document config.Document
	text     func() ([]byte, error)
	valid    func() bool // validity of the document in isolation
}

// indexOf returns the index of the document with the same kind, API version and name, or -1.
func (d *documents) indexOf(doc config.Document) int {
	name, named := documentName(doc)
	return slices.IndexFunc(d.list, func(candidate document) bool {
		if candidate.Kind() != doc.Kind() || candidate.APIVersion() != doc.APIVersion() {
			return false
		}
		n, ok := documentName(candidate.Document)
		return ok == named && n == name
	})
}

func documentName(d config.Document) (name string, named bool) {
	if n, ok := d.(config.NamedDocument); ok {
		return n.Name(), true
	}
	return "", false
}

// mutableAt returns document i for writing. It copies a shared document first.
func (d *documents) mutableAt(i int) config.Document {
	if d.list[i].shared != nil {
		d.list[i] = document{Document: parse.Clone(d.list[i].Document)}
	}
	return d.list[i].Document
}

// mutableDocument returns the first document of type D for writing, or the zero value.
func mutableDocument[D config.Document](d *documents) (doc D) {
	i := slices.IndexFunc(d.list, func(have document) bool { _, ok := have.Document.(D); return ok })
	if i < 0 {
		return doc
	}
	return d.mutableAt(i).(D)
}

// findDocument returns the first document of type D, or the zero value. The caller must not modify it.
func findDocument[D config.Document](d *documents) (doc D) {
	for _, have := range d.list {
		if doc, ok := have.Document.(D); ok {
			return doc
		}
	}
	return doc
}

func (d *documents) remove(i int) { d.list = slices.Delete(d.list, i, i+1) }

// merge applies a strategic merge patch like configpatcher.StrategicMerge. Matching documents are merged and others are added.
// `$patch: delete` of a missing document is not an error.
func (d *documents) merge(patch []config.Document) error {
	multiDoc := false
	for _, doc := range patch {
		if _, isV1Alpha1 := doc.(*v1alpha1.Config); !isV1Alpha1 {
			multiDoc = true
		}
		i := d.indexOf(doc)
		deletion, deletes := doc.(configloader.Selector)
		switch {
		case i < 0 && deletes:
		case i < 0:
			d.list = append(d.list, document{Document: parse.Clone(doc)})
		case deletes:
			err := deletion.ApplyTo(d.mutableAt(i))
			if errors.Is(err, configloader.ErrZeroedDocument) {
				d.remove(i)
			} else if err != nil {
				return err
			}
		default:
			// Copy the patch: merging adopts its pointers, and later patches write through them.
			if err := mergeInto(d.mutableAt(i), parse.Clone(doc)); err != nil {
				return err
			}
		}
	}

	if !multiDoc {
		return nil
	}
	_, err := d.toProvider()
	return err
}

// toProvider converts the documents to the library's config type. It fails if they conflict.
func (d *documents) toProvider() (coreconfig.Provider, error) {
	list := lists.Map(d.list, func(doc document) config.Document { return doc.Document })
	return container.New(list...)
}

// v1alpha1Index returns the index of the document with machine: and cluster:, or -1.
func (d *documents) v1alpha1Index() int {
	return slices.IndexFunc(d.list, func(have document) bool { _, ok := have.Document.(*v1alpha1.Config); return ok })
}

// encode returns the YAML text, with the v1alpha1 document first as in the library. If d.memo is set, the documents must not be
// modified afterwards.
func (d *documents) encode() ([]byte, error) {
	var out textBuffer
	first := d.v1alpha1Index()
	for i := -1; i < len(d.list); i++ {
		index := i
		if i < 0 {
			index = first
		}
		if index < 0 || i == first {
			continue
		}
		text, err := d.encodeAt(index)
		if err != nil {
			return nil, err
		}
		if len(text) == 0 {
			continue
		}
		if len(out) > 0 {
			out.add([]byte("---\n"))
		}
		out.add(text)
	}

	return out.join(), nil
}

func (d *documents) encodeAt(i int) ([]byte, error) {
	if shared := d.list[i].shared; shared != nil && shared.text != nil {
		return shared.text()
	}
	if d.memo == nil {
		return encodeDocument(d.list[i].Document)
	}
	return d.memo.encodeDoc(d.list[i].Document)
}
