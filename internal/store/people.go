package store

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/rights"
)

// Person is a user who logs in by their own name.
type Person struct {
	ID        string
	Name      string
	Roles     rights.Set // given by an administrator
	CreatedAt time.Time
}

// Rights returns what the person may do.
func (p Person) Rights() rights.Set { return p.Roles }

func personColumns(p *Person) columns {
	return columns{
		{"id", &p.ID},
		{"name", &p.Name},
		{"roles", jsonAdapter{&p.Roles}},
		{"created_at", timeAdapter{&p.CreatedAt}},
	}
}

// CreatePerson inserts a person. The error is fleet.Conflict if the name is taken.
func (s *Store) CreatePerson(ctx context.Context, p Person) (Person, error) {
	s.fillIDAndTime(&p.ID, &p.CreatedAt)
	err := s.write(ctx, "add person "+p.Name, func(t *tx) error {
		t.markChanged("people", p.ID)
		return t.insert(ctx, "people", personColumns(&p))
	})
	return p, wrapNameTaken(err, "person", p.Name)
}

// Person returns the person with this ID or name.
func (s *Store) Person(ctx context.Context, ref string) (Person, error) {
	return getByRef(ctx, s, "person", ref, personColumns, `people WHERE id = $1 OR name = $1`)
}

// People lists all people, sorted by name.
func (s *Store) People(ctx context.Context) ([]Person, error) {
	all, err := selectAll(ctx, s.reader, personColumns, `people ORDER BY `+s.sortKeySQL("name"))
	return all, s.wrapError("list people", err)
}
