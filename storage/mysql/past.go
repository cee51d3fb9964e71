package mysql

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
)

// past finds the children that a row had when the decoder sees it deleted. They are gone from the
// database by then. So a past has a snapshot that the decoder has passed, and overlays it with the
// rows that have changed since before it was taken.
//
// For example, the snapshot has the comments 1 and 2 of a task. Since then, the log has moved 2 to
// another task and inserted 3. The deletion of the task therefore deletes 1 and 3.
type past struct {
	conn *conn
	// upper is the end of the log just after the snapshot was taken.
	upper place
	// window has the transactions that latest lacks, with the changes of tables.
	window *window
	tables *tableSet
	// lockedAt is the time of the first lookup on MariaDB, which blocks ALTER TABLE from then on.
	lockedAt time.Time

	// latest has the changed rows by key. A deleted one is nil.
	latest map[*row.Table]map[row.Value]row.Row
	// invalid has the tables whose changes were not all logged.
	invalid map[*row.Table]bool
	// latest also has the first changes of the open transaction.
	open    *transaction
	applied int
}

var (
	errNoPast          = errors.New("no snapshot has its former rows")
	errTooManyChildren = errors.New("the rows are too many")
	errLooseReference  = errors.New("only the database can compare the references")
)

// overlay brings latest up to the decoder's place in an open transaction.
func (p *past) overlay(committed []*feed.Tx, open *transaction) {
	for _, tx := range committed {
		p.apply(tx.Changes)
	}
	if p.open != open {
		p.open = open
		p.applied = 0
	}
	p.apply(open.changes[p.applied:])
	p.applied = len(open.changes)
}

func (p *past) apply(changes []feed.Change) {
	for _, c := range changes {
		if c.Op == feed.Invalidate {
			p.invalid[c.Table] = true
			continue
		}
		if p.latest[c.Table] == nil {
			p.latest[c.Table] = map[row.Value]row.Row{}
		}
		p.latest[c.Table][c.Table.KeyOf(changedRow(c))] = c.New
	}
}

// changedRow returns a row that has the key of a change.
func changedRow(c feed.Change) row.Row {
	if c.New != nil {
		return c.New
	}
	return c.Old
}

// knows reports whether the past has all changes of a table.
func (p *past) knows(t *table) bool {
	return !p.invalid[t.Table] && p.tables.byName[p.conn.d.server.Load().fold(t.Name.Table)] == t
}

// read selects rows of the snapshot. It stops after more than maxChildren.
func (p *past) read(ctx context.Context, q feed.Select) ([]row.Row, error) {
	q.SQL += fmt.Sprintf(" LIMIT %d", maxChildren+1)
	found, err := p.conn.selectWithin(ctx, q, p.conn.d.opts.MaxTransaction)
	if len(found) > maxChildren {
		err = errTooManyChildren
	}
	// On MySQL, this frees the table for ALTER TABLE, and keeps the snapshot.
	_, released := p.conn.ExecContext(ctx, "ROLLBACK TO SAVEPOINT unlocked")
	return found, errors.Join(err, released)
}

// children returns the rows that refer to any of some parents, after [past.overlay].
func (p *past) children(ctx context.Context, ref reference, parents []row.Row) ([]row.Row, error) {
	child := ref.child
	if !p.knows(child) {
		return nil, errNoPast
	}
	targets := referencesOf(parents, ref.targets)
	stored, err := p.selectChildren(ctx, ref, slices.Collect(maps.Values(targets)))
	if err != nil {
		return nil, err
	}
	// The server has found these by its collation, which may take other spellings for a parent's.
	maps.Copy(targets, referencesOf(stored, ref.columns))
	latest := p.latest[child.Table]
	children := slices.DeleteFunc(stored, func(r row.Row) bool {
		_, hasChanged := latest[child.KeyOf(r)]
		return hasChanged
	})
	loose := looseFormsOf(targets)
	for _, r := range latest {
		if r == nil {
			continue
		}
		values := valuesAt(r, ref.columns)
		switch {
		case slices.ContainsFunc(values, row.Value.IsNull):
		case targets[identity(values)] != nil:
			children = append(children, r)
		case loose.mayHave(values):
			return nil, errLooseReference
		}
	}
	return children, nil
}

func (p *past) selectChildren(ctx context.Context, ref reference, targets []row.Row) (children []row.Row, err error) {
	seen := map[row.Value]bool{} // Two spellings of one reference may be in different chunks.
	for chunk := range slices.Chunk(targets, maxTuples) {
		found, err := p.read(ctx, selectAmong(ref.child.Table, ref.columns, chunk))
		if err != nil {
			return nil, err
		}
		for _, r := range found {
			if key := ref.child.KeyOf(r); !seen[key] {
				seen[key] = true
				children = append(children, r)
			}
		}
		if len(children) > maxChildren {
			return nil, errTooManyChildren
		}
	}
	return children, nil
}

func valuesAt(r row.Row, columns []int) row.Row {
	values := make(row.Row, len(columns))
	for i, c := range columns {
		values[i] = r[c]
	}
	return values
}

// referencesOf returns the distinct values that rows have in some columns, by their [identity].
// Values with a NULL refer to nothing.
func referencesOf(rows []row.Row, columns []int) map[string]row.Row {
	references := map[string]row.Row{}
	for _, r := range rows {
		if values := valuesAt(r, columns); !slices.ContainsFunc(values, row.Value.IsNull) {
			references[identity(values)] = values
		}
	}
	return references
}

// identity returns a text that identical values share.
func identity(values row.Row) string {
	var text []byte
	for _, v := range values {
		text = append(row.AppendText(text, v), 0)
	}
	return string(text)
}

// looseForms tells whether a foreign key may take a reference for one of a set, although it is
// identical with none. Texts in ASCII can differ in case and padding. Beyond ASCII, only the
// database knows.
type looseForms struct {
	folded   map[string]bool
	hasOther bool // The set has a text beyond ASCII.
}

func looseFormsOf(references map[string]row.Row) looseForms {
	forms := looseForms{folded: map[string]bool{}}
	for _, values := range references {
		folded, isASCII := foldTexts(values)
		forms.folded[folded] = true
		forms.hasOther = forms.hasOther || !isASCII
	}
	return forms
}

func (f looseForms) mayHave(values row.Row) bool {
	folded, isASCII := foldTexts(values)
	return f.hasOther || !isASCII || f.folded[folded]
}

// foldTexts returns the identity of values whose texts are in lower case and without padding.
func foldTexts(values row.Row) (folded string, isASCII bool) {
	values = slices.Clone(values)
	isASCII = true
	for i, v := range values {
		if v.Kind() == row.Text {
			isASCII = isASCII && utf8.RuneCountInString(v.Text()) == len(v.Text())
			values[i] = row.TextValue(strings.ToLower(strings.TrimRight(v.Text(), " ")))
		}
	}
	return identity(values), isASCII
}
