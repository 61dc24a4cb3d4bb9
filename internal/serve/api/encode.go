package api

import (
	"bufio"
	"bytes"
	"encoding/json"
	"io"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
)

// responseFormats returns huma's JSON format, changed to stream server lists item by item. The JSON of thousands of servers is
// thus never in memory at once.
func responseFormats() map[string]huma.Format {
	f := huma.DefaultJSONFormat
	marshalAll := f.Marshal
	f.Marshal = func(w io.Writer, v any) error {
		if l, ok := v.(client.List[client.Server]); ok {
			return streamList(w, l)
		}
		return marshalAll(w, v)
	}
	return map[string]huma.Format{"application/json": f, "json": f}
}

func streamList[T any](w io.Writer, l client.List[T]) error {
	items := l.Items
	l.Items = []T{}
	envelope, err := json.Marshal(l)
	if err != nil {
		return err
	}
	before, after, _ := bytes.Cut(envelope, []byte("]"))

	out := bufio.NewWriter(w)
	encoder := json.NewEncoder(out)
	encoder.SetEscapeHTML(false)
	out.Write(before)
	for i := range items {
		if i > 0 {
			out.WriteByte(',')
		}
		if err := encoder.Encode(&items[i]); err != nil {
			return err
		}
	}
	out.WriteByte(']')
	out.Write(after)
	out.WriteByte('\n')
	return out.Flush()
}
