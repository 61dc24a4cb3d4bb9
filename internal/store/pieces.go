package store

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
)

// An etcd snapshot or an extension has hundreds of megabytes. It is stored in sealed pieces that are written and read separately,
// so that memory stays flat and others can use the database meanwhile.

const pieceSize = 1 << 20

// pieces addresses the pieces of one file. Its table has the key columns, then the columns piece and data.
type pieces struct {
	table string
	key   columns // with string values
	what  string  // names the file in errors
}

// sealKey returns the primary key of a piece, as Reseal spells it.
func (p pieces) sealKey(piece int) string {
	var key strings.Builder
	for _, c := range p.key {
		fmt.Fprint(&key, c.value, "/")
	}
	return fmt.Sprint(key.String(), piece)
}

// writePieces stores all of data, each piece in its own transaction, and returns its size.
func (s *Store) writePieces(ctx context.Context, p pieces, data io.Reader) (size int64, err error) {
	buffer := make([]byte, pieceSize)
	for piece := 0; ; piece++ {
		n, err := io.ReadFull(data, buffer)
		if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
			return size, fmt.Errorf("read %s: %w", p.what, err)
		}
		if n == 0 {
			return size, nil
		}

		row := append(columns{{"piece", piece}, {"data", s.seal(buffer[:n], p.table, "data", p.sealKey(piece))}}, p.key...)
		if err := s.write(ctx, "store "+p.what, func(t *tx) error { return t.insert(ctx, p.table, row) }); err != nil {
			return size, err
		}
		size += int64(n)
	}
}

// pieceReader reads a file piece by piece. If a piece is missing, it returns the error missing, never io.EOF.
type pieceReader struct {
	ctx     context.Context //nolint:containedctx // the caller's: io.Reader has none
	store   *Store
	pieces  pieces
	left    int64 // bytes
	missing error

	next   int
	unread []byte
}

func (r *pieceReader) Read(into []byte) (int, error) {
	if len(r.unread) == 0 {
		if r.left == 0 {
			return 0, io.EOF
		}
		if err := r.loadNext(); err != nil {
			return 0, err
		}
	}
	n := copy(into, r.unread)
	r.unread, r.left = r.unread[n:], r.left-int64(n)
	return n, nil
}

func (r *pieceReader) loadNext() error {
	f := filter{}
	for _, c := range r.pieces.key {
		f.and(c.name+" = $?", c.value)
	}
	f.and("piece = $?", r.next)

	key := r.pieces.sealKey(r.next)
	all, err := queryAll(r.ctx, r.store.reader, func(piece row) (data []byte, err error) {
		err = piece.Scan(r.store.scanSealed(&data, r.pieces.table, "data", &key))
		return data, err
	}, `SELECT data FROM `+r.pieces.table+f.where(), f.args...)
	if err != nil {
		return r.store.wrapError("read "+r.pieces.what, err)
	}
	if len(all) == 0 {
		return r.missing
	}
	r.unread, r.next = all[0], r.next+1
	return nil
}
