package postgres

import (
	"context"
	"maps"

	"github.com/tidewire/tidewire/internal/db/dbschema"
	"github.com/tidewire/tidewire/internal/db/row"
)

// prefetchKey is the context key of a map[row.Name]prefetched.
type prefetchKey struct{ d *Database }

type prefetched struct {
	table       *row.Table
	description *description
	err         error
}

// Prefetch implements [feed.Prefetcher]. Tables with a problem are left to [Database.Table], which
// reports it. The context also keeps the other answers of the catalog, such as foreign keys.
func (d *Database) Prefetch(ctx context.Context, names []row.Name) context.Context {
	if len(names) < 2 {
		return ctx
	}
	found := map[row.Name]prefetched{}
	var published []row.Name
	for _, x := range d.findAll(ctx, names, found) {
		if err := d.cover(ctx, x); err != nil { // Table must not wait for the same lock again
			found[x.name()] = prefetched{err: err}
			break
		}
		published = append(published, x.name())
	}
	d.findAll(ctx, published, found)
	return dbschema.Begin(context.WithValue(ctx, prefetchKey{d}, found), d, names)
}

// findAll is [Database.find] for many tables. It returns those that have yet to be published.
func (d *Database) findAll(ctx context.Context, names []row.Name, found map[row.Name]prefetched) (unpublished []*description) {
	if d.tables.hold(ctx) != nil {
		return nil
	}
	defer d.tables.release()
	all, err := d.describeNamed(ctx, names)
	if err != nil {
		return nil
	}
	for _, name := range names {
		switch x := all[name]; {
		case x == nil || x.unfit() != "":
		case x.Published == "" && !d.opts.Inspect:
			unpublished = append(unpublished, x)
		default:
			found[name] = prefetched{table: d.tables.put(x).table, description: x}
		}
		delete(all, name) // a name may be repeated
	}
	return unpublished
}

// describeOnce is [Database.describeNamed], except that it takes what [Database.Prefetch] has read.
func (d *Database) describeOnce(ctx context.Context, names []row.Name) (map[row.Name]*description, error) {
	found, _ := ctx.Value(prefetchKey{d}).(map[row.Name]prefetched)
	all := map[row.Name]*description{}
	var others []row.Name
	for _, name := range names {
		if x := found[name].description; x != nil {
			all[name] = x
		} else {
			others = append(others, name)
		}
	}
	read, err := d.describeNamed(ctx, others)
	maps.Copy(all, read)
	return all, err
}

// describeNamed describes those of the tables that exist, with one catalog query.
func (d *Database) describeNamed(ctx context.Context, names []row.Name) (map[row.Name]*description, error) {
	if len(names) == 0 {
		return nil, nil
	}
	var schemas, tables [][]byte
	for _, n := range names {
		schemas, tables = append(schemas, []byte(n.Schema)), append(tables, []byte(n.Table))
	}
	all, err := d.describe(ctx, `c.oid = ANY (ARRAY(SELECT (SELECT oid FROM pg_class WHERE relname = w.t AND relnamespace = (SELECT oid FROM pg_namespace WHERE nspname = w.s))
		FROM unnest($2::name[], $3::name[]) AS w (s, t)))`, string(textArray(schemas)), string(textArray(tables)))
	byName := make(map[row.Name]*description, len(all))
	for _, x := range all {
		byName[x.name()] = x
	}
	return byName, err
}
