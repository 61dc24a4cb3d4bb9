package store

import (
	"context"
	"database/sql/driver"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// column pairs the name of an SQL column with its Go value. Each record has a function that lists its columns, and
// SELECT, INSERT and UPDATE are built from that list.
//
// The value is a pointer to a field, or an adapter around one, such as timeAdapter or jsonAdapter. A column that is only
// written may have a plain value or an expression. A column that is only read may have an SQL expression as its name.
// Columns are scanned in order, so an adapter may use the fields before it.
type column struct {
	name  string
	value any
}

type columns []column

// expression is a value that the database computes. Each $? in sql stands for the next of args.
type expression struct {
	sql  string
	args []any
}

func expr(sql string, args ...any) expression { return expression{sql, args} }

// columnIfSet returns a column that keeps its stored value when value is nil.
func columnIfSet(name string, value any) column {
	return column{name, expr("COALESCE($?, "+name+")", value)}
}

// secretColumn returns a sealed column. The seal is bound to the row's key, which must be scanned first.
func (s *Store) secretColumn(table, name string, key *string, field *[]byte) column {
	return column{name, s.scanSealed(field, table, name, key)}
}

// secretTextColumn is secretColumn for a string.
func (s *Store) secretTextColumn(table, name string, key, field *string) column {
	return column{name, s.scanSealedText(field, table, name, key)}
}

// selectAll reads records with the columns that columnsOf lists. from is the rest of the query after FROM.
func selectAll[T any](ctx context.Context, q queryer, columnsOf func(*T) columns, from string, args ...any) ([]T, error) {
	// All rows are scanned into one record and copied, so the columns are built once per query.
	var record, zero T
	cols := columnsOf(&record)
	fields := make([]any, len(cols))
	for i, c := range cols {
		fields[i] = c.value
	}

	scan := func(r row) (T, error) {
		record = zero
		err := r.Scan(fields...)
		return record, err
	}
	return queryAll(ctx, q, scan, `SELECT `+cols.names()+` FROM `+from, args...)
}

func (t *tx) insert(ctx context.Context, table string, cols columns) error {
	if i := slices.IndexFunc(cols, func(c column) bool { return c.name == "id" }); i >= 0 && requestOf(ctx) != "" {
		t.watchRow(ctx, table, fmt.Sprint(storedValue(cols[i].value)))
	}
	query, args := cols.insertInto(table)
	_, err := t.ExecContext(ctx, query, args...)
	return err
}

// upsert inserts a row with the fixed and the changing columns. If a row with the same values in the unique
// columns exists, it gets the changing columns instead.
func (t *tx) upsert(ctx context.Context, table, unique string, fixed, changing columns) error {
	set := make([]string, len(changing))
	for i, c := range changing {
		set[i] = c.name + " = excluded." + c.name
	}
	query, args := append(fixed, changing...).insertInto(table)
	_, err := t.ExecContext(ctx, query+` ON CONFLICT (`+unique+`) DO UPDATE SET `+strings.Join(set, ", "), args...)
	return err
}

// update writes columns to the row with the id, and returns the number of rows that it found.
func (t *tx) update(ctx context.Context, table, id string, cols columns) (int64, error) {
	t.watchRow(ctx, table, id)
	query, args := cols.updateWhere(table, "id = $?", id)
	return rowsAffected(t.ExecContext(ctx, query, args...))
}

func (cols columns) names() string {
	names := make([]string, len(cols))
	for i, c := range cols {
		names[i] = c.name
	}
	return strings.Join(names, ", ")
}

// insertInto returns an INSERT statement and its arguments.
func (cols columns) insertInto(table string) (string, []any) {
	var args params
	values := make([]string, len(cols))
	for i, c := range cols {
		values[i] = args.addValue(c.value)
	}
	return `INSERT INTO ` + table + ` (` + cols.names() + `) VALUES (` + strings.Join(values, ", ") + `)`, args
}

// updateWhere returns an UPDATE statement and its arguments. Each $? in condition stands for the next of conditionArgs.
func (cols columns) updateWhere(table, condition string, conditionArgs ...any) (string, []any) {
	var args params
	set := make([]string, len(cols))
	for i, c := range cols {
		set[i] = c.name + " = " + args.addValue(c.value)
	}
	where := args.add(condition, conditionArgs...)
	return `UPDATE ` + table + ` SET ` + strings.Join(set, ", ") + ` WHERE ` + where, args
}

// changedFrom returns the columns whose values differ from old, the same list for another record. Neither list may
// have sealed columns, which differ each time they are written.
func (cols columns) changedFrom(old columns) columns {
	var changed columns
	for i, c := range cols {
		if storedValue(c.value) != storedValue(old[i].value) {
			changed = append(changed, c)
		}
	}
	return changed
}

// params collects the arguments of a statement.
type params []any

// add appends args, and returns sql with each $? replaced by the number of its argument.
func (p *params) add(sql string, args ...any) string {
	for _, a := range args {
		*p = append(*p, a)
		sql = strings.Replace(sql, "$?", "$"+strconv.Itoa(len(*p)), 1)
	}
	return sql
}

// addValue appends the value of a column, and returns the SQL that stands for it.
func (p *params) addValue(value any) string {
	e, ok := value.(expression)
	if !ok {
		e = expr("$?", value)
	}
	for _, a := range e.args {
		e.sql = p.add(e.sql, storedValue(a))
	}
	return e.sql
}

// storedValue resolves pointers and adapters, and cleans strings with sanitize.
func storedValue(value any) driver.Value {
	v, err := driver.DefaultParameterConverter.ConvertValue(value)
	if err != nil {
		panic(fmt.Errorf("column needs an adapter: %w", err))
	}
	if s, ok := v.(string); ok {
		return sanitize(s)
	}
	return v
}
