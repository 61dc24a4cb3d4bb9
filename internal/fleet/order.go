package fleet

import (
	"cmp"
	"strings"
)

// sortKeyDigits is the width to which numbers in a name are padded, so that they compare as text.
const sortKeyDigits = 20

// SortKey returns a key that sorts names in natural order when compared byte by byte: worker-2 comes before worker-10, and case
// is ignored. The store computes the same key in SQL.
func SortKey(name string) string {
	var key strings.Builder
	key.Grow(len(name) + 2*sortKeyDigits)
	for i := 0; i < len(name); {
		end := i
		for end < len(name) && name[end] >= '0' && name[end] <= '9' {
			end++
		}
		if end == i {
			c := name[i]
			if c >= 'A' && c <= 'Z' {
				c += 'a' - 'A'
			}
			key.WriteByte(c)
			i++
			continue
		}
		number := strings.TrimLeft(name[i:end], "0")
		for range sortKeyDigits - len(number) {
			key.WriteByte('0')
		}
		key.WriteString(number)
		i = end
	}

	return key.String()
}

// CompareNames compares two names in the natural order of SortKey.
func CompareNames(a, b string) int {
	return cmp.Or(strings.Compare(SortKey(a), SortKey(b)), strings.Compare(a, b))
}
