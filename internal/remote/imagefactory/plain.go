package imagefactory

import (
	"context"
	"slices"
	"strings"
)

// PlainSchematic is a schematic without the talos.config argument that an install adds. Nodes with equal IDs need no upgrade to
// get each other's schematic.
type PlainSchematic struct {
	ID         string
	Extensions []string
}

// Plain computes the plain form of a schematic locally.
func (c *Client) Plain(yaml string) (p PlainSchematic, err error) {
	if yaml, err = RemoveConfigURL(yaml); err != nil {
		return p, err
	}
	parts, err := ParseSchematic(yaml)
	if err != nil {
		return p, err
	}
	p.Extensions = parts.Extensions
	p.ID, err = c.SchematicID(yaml)
	return p, err
}

// RemoveConfigURL returns a schematic without its talos.config argument.
func RemoveConfigURL(yaml string) (string, error) {
	parts, err := ParseSchematic(yaml)
	if err != nil {
		return "", err
	}
	parts.KernelArgs = slices.DeleteFunc(parts.KernelArgs, func(arg string) bool { return strings.HasPrefix(arg, "talos.config=") })
	return FormatSchematic(parts)
}

// FetchPlain returns the plain form of the schematic with this ID. The answer is cached, because many nodes share a schematic.
func (c *Client) FetchPlain(ctx context.Context, id string) (PlainSchematic, error) {
	texts, err := cachedList(c, "schematic "+id, func() ([]string, error) {
		text, err := c.Schematic(ctx, id)
		return []string{text}, err
	})
	if err != nil {
		return PlainSchematic{}, err
	}
	return c.Plain(texts[0])
}
