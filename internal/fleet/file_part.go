package fleet

// FilePart is a record, or a part of one, that an applied file had. Only these may be removed by a later apply.
type FilePart struct {
	Kind    string // of the document: "Cluster", "Server", …
	OwnerID string // of the record
	Part    string // the path in the document, such as "policy", "gates.shop" or "workers.patches.sysctls"; "" for the record
	File    string
	Line    int
	Secret  bool // the file kept the patch or variable secret, so an export does too
}
