package hetzner

import (
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// form holds the parameters of a Robot call. Robot reads them from the body for POST, PUT and DELETE. Clients write arrays in
// any of PHP's styles: k, repeated k, k[], or k[0] and k[1].
type form url.Values

func readForm(r *http.Request) (form, error) {
	if r.Method == http.MethodGet {
		return form(r.URL.Query()), nil
	}
	body, err := io.ReadAll(io.LimitReader(r.Body, 1<<20))
	if err != nil {
		return nil, err
	}
	values, err := url.ParseQuery(string(body))
	return form(values), err
}

func (f form) get(name string) string { return url.Values(f).Get(name) }

func (f form) has(name string) bool { return url.Values(f).Has(name) }

// list returns all values of an array, with indexed ones in index order.
func (f form) list(name string) []string {
	all := append(slices.Clone(f[name]), f[name+"[]"]...)
	var numbers []int
	for k := range f {
		inner, found := strings.CutPrefix(k, name+"[")
		inner, closed := strings.CutSuffix(inner, "]")
		if n, err := strconv.Atoi(inner); found && closed && err == nil {
			numbers = append(numbers, n)
		}
	}
	slices.Sort(numbers)
	for _, n := range numbers {
		all = append(all, f[name+"["+strconv.Itoa(n)+"]"]...)
	}
	return all
}

// records returns an array of records, name[0][field]=value, in index order.
func (f form) records(name string) []map[string]string {
	byNumber := map[int]map[string]string{}
	for k, v := range f {
		inner, found := strings.CutPrefix(k, name+"[")
		number, field, two := strings.Cut(inner, "][")
		field, closed := strings.CutSuffix(field, "]")
		n, err := strconv.Atoi(number)
		if !found || !two || !closed || err != nil {
			continue
		}
		if byNumber[n] == nil {
			byNumber[n] = map[string]string{}
		}
		byNumber[n][field] = v[0]
	}

	var all []map[string]string
	for len(byNumber) > 0 {
		lowest := -1
		for n := range byNumber {
			if lowest < 0 || n < lowest {
				lowest = n
			}
		}
		all = append(all, byNumber[lowest])
		delete(byNumber, lowest)
	}

	return all
}

// missingParams returns the names that have no value.
func (f form) missingParams(names ...string) []string {
	return slices.DeleteFunc(names, func(n string) bool { return f.get(n) != "" })
}
