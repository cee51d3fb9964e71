package typegen

import "maps"

// siblingsOf returns the other entities of an entity's table, in the order of their declarations.
func (t *typeModel) siblingsOf(entity string) (names []string) {
	for _, e := range t.cfg.Entities {
		if e.Name != entity && t.entities[e.Name].table.Name == t.entities[entity].table.Name {
			names = append(names, e.Name)
		}
	}
	return names
}

// targetOf returns the members that name the entities whose queries show a write.
func (t *typeModel) targetOf(entity string) string {
	target := "of: " + quoted(entity)
	if siblings := t.siblingsOf(entity); siblings != nil {
		target += ", also: " + literal(siblings)
	}
	return target
}

// withSiblingInserts returns an entity's type, allowing for the pending inserts of all entities of
// its table.
func (t *typeModel) withSiblingInserts(entity string) *entityType {
	own := t.entities[entity]
	if own == nil {
		return nil
	}
	merged := *own
	merged.unknown = maps.Clone(own.unknown)
	merged.temporary = maps.Clone(own.temporary)
	for _, name := range t.siblingsOf(entity) {
		maps.Copy(merged.unknown, t.entities[name].unknown)
		for column, temporary := range t.entities[name].temporary {
			merged.temporary[column] = merged.temporary[column] || temporary
		}
	}
	return &merged
}
