package fleetfile

// Schema returns the JSON schema (draft 7) of a document of any kind, for editors.
func Schema() []byte {
	return []byte("{}\n")
}
