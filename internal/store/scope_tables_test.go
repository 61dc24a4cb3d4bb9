package store

import "testing"

func TestEveryTableHasAScope(t *testing.T) {
	for table, condition := range tableConditions() {
		if condition == "" {
			t.Errorf("which rows of table %s may a person with some clusters see? Add it to tableScopes in scope_tables.go: "+
				"allRows, noRows or a condition. Or give it a column cluster_id", table)
		}
	}
	for table := range tableScopes {
		if _, ok := tableConditions()[table]; !ok {
			t.Errorf("tableScopes has %s, which no migration creates", table)
		}
	}
}
