package term

import (
	"cmp"
	"strings"
)

// displayTitles maps released column titles, which -o columns keeps, to display titles. A key "FIRST/TITLE"
// applies only to tables whose first column is FIRST.
var displayTitles = map[string]string{
	"ABOUT": "DESCRIPTION", "ALLOWED": "LIMIT", "AS": "ROLES", "BACK": "RESETS", "DRILL": "RESTORE TEST",
	"ENDS": "EXPIRES", "IN": "DESTINATION", "LEFT": "REMAINING", "MADE": "CREATED", "MADE BY": "CREATED BY",
	"NET A MONTH": "NET/MONTH", "NOW": "ACTIVITY", "OF": "SOURCE", "OPENS": "API", "PEOPLE": "USERS", "PERSON": "USER",
	"RIGHTS": "ROLES", "THROUGH": "SOURCE", "UNTIL": "EXPIRES", "WANTS THAT": "CONDITION", "WAY": "SOURCE",
	"WHAT": "ACTION", "WHAT IT IS": "DESCRIPTION", "WHAT IT IS FOR": "DESCRIPTION", "WHY": "REASON", "WITHIN": "TIMEOUT",
	"ACCOUNT/WHAT": "DETAIL", "AT": "DEVICE", "FOR/FOR": "USER", "TYPE/CORES": "VCPU",
}

func displayHeader(released []string) (titles []string) {
	for _, title := range released {
		name, _, _ := strings.Cut(title, " (")
		titles = append(titles, cmp.Or(displayTitles[released[0]+"/"+name], displayTitles[name], name)+title[len(name):])
	}
	return titles
}

// Label returns label, or the released value for -o columns and -o name, which scripts read.
func (t *Table) Label(released, label string) string {
	if t.isForScripts {
		return released
	}
	return label
}
