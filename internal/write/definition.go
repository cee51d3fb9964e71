package write

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Definition declares a write. It has one of Insert, Upsert, Update, Increment, Delete, Steps and
// SQL. Increment may also stand beside Update or Upsert, and Decrement alone or beside Update and
// Increment.
type Definition struct {
	// Entity names the entity of the record that is written. It is empty with Steps and SQL.
	Entity string
	// Insert makes a record of these columns.
	Insert map[string]any
	// Upsert sets these columns of the record that has the given key, under the rules for updates.
	// If there is none, it inserts one, under the rules for inserts.
	Upsert map[string]any
	// On is the unique key by which Upsert finds the record. Nil means the primary key.
	On []string
	// InsertOnly are the columns of Upsert that an existing record keeps, beside its keys.
	InsertOnly []string
	// Update sets these columns of the record with the key that the client gives, in parameters
	// that are called like the columns of the key.
	Update map[string]any
	// Increment adds these amounts to columns of the record with that key. NULL counts as 0.
	Increment map[string]any
	// Decrement subtracts these amounts, which must be given and positive.
	Decrement map[string]any
	// Where takes the place of the key: the write applies to each visible row that meets this
	// condition, up to 1,000. The result is {"count": n}.
	Where string
	// MayHide lets an update hide its row. The entity's Visible judges the new row with these
	// columns at their old values.
	MayHide []string
	// Delete deletes the record with that key.
	Delete bool
	// Steps are several writes that are applied together or not at all. They need [NewSteps].
	Steps []Step
	// SQL are statements that are run one after another.
	SQL []string
	// Conflict makes an Update end with CONFLICT if somebody else has changed the same columns.
	Conflict bool
	// WithholdRows keeps the RETURNING rows of SQL from the client, whose result is then null.
	WithholdRows bool
	// RevealRows sends those rows to every caller as they are, with hidden columns and whatever the
	// queries show. Without it or WithholdRows, RETURNING may have only columns of the written
	// table, which are filtered by their row, and expressions over them, which are not.
	RevealRows bool
	// RowSecurity runs SQL under the role and the settings of the actor: see [live.RowSecurity].
	RowSecurity bool
	// Unfiltered says that SQL is meant to get past rules and PostgreSQL's policies. It only
	// removes warnings, such as the [live.RowSecurityWarning].
	Unfiltered bool
}

// kinds counts the kinds of write that a definition has.
func (d Definition) kinds() (n int) {
	changes := d.Update != nil || d.amounts() != nil && d.Upsert == nil
	for _, given := range []bool{d.Insert != nil, d.Upsert != nil, changes, d.Delete, d.Steps != nil, d.SQL != nil} {
		if given {
			n++
		}
	}
	return n
}

// Check returns an error for a definition that no database could serve.
func (d Definition) Check() error {
	updates := d.Upsert == nil && (d.Update != nil || d.amounts() != nil)
	hasOwnEntity := d.SQL == nil && d.Steps == nil
	switch {
	case d.kinds() != 1:
		return errors.New("it has one of insert, upsert, update, increment, delete, steps and sql")
	case d.Conflict && d.Update == nil:
		return errors.New("only an update can have a conflict")
	case d.WithholdRows && d.SQL == nil:
		return errors.New("only a sql mutation can withhold its rows")
	case d.RevealRows && d.SQL == nil:
		return errors.New("only a sql mutation can reveal its rows")
	case d.RevealRows && d.WithholdRows:
		return errors.New("it cannot both reveal and withhold its rows")
	case d.RowSecurity && d.SQL == nil:
		return errors.New("only a sql mutation has row_security: set it on the entity")
	case d.Unfiltered && d.SQL == nil:
		return errors.New("only a sql mutation can be unfiltered: set it on the entity")
	case d.SQL != nil && d.Entity != "":
		return errors.New("a sql mutation cannot have an entity")
	case d.Steps != nil && d.Entity != "":
		return errors.New("with steps, each step names its entity")
	case hasOwnEntity && d.Entity == "":
		return errors.New("it needs an entity")
	case d.Update != nil && len(d.Update) == 0:
		return errors.New("an update must set at least one column")
	case d.Upsert != nil && len(d.Upsert) == 0:
		return errors.New("an upsert must set at least its key")
	case d.Increment != nil && len(d.Increment) == 0:
		return errors.New("an increment must name at least one column")
	case d.Upsert == nil && len(d.On)+len(d.InsertOnly) > 0:
		return errors.New("only an upsert has on and insert_only")
	case d.Decrement != nil && len(d.Decrement) == 0:
		return errors.New("a decrement must name at least one column")
	case d.Decrement != nil && d.Upsert != nil:
		return errors.New("an upsert cannot have a decrement, since a new row has nothing to take from")
	case len(d.MayHide) > 0 && !updates:
		return errors.New("only an update has may_hide")
	case d.Where != "" && !updates && !d.Delete:
		return errors.New("only an update, an increment, a decrement or a delete has where")
	case d.Where != "" && strings.TrimSpace(d.Where) == "":
		return errors.New("where is blank: for all visible rows, write TRUE")
	case d.Where != "" && d.Conflict:
		return errors.New("a write with where cannot have a conflict, which is about one row")
	case d.Steps != nil:
		_, err := parseSteps(d.Steps)
		return err
	}
	return d.checkColumns()
}

func (d Definition) checkColumns() error {
	for _, column := range slices.Sorted(maps.Keys(d.Increment)) {
		_, updated := d.Update[column]
		_, upserted := d.Upsert[column]
		if updated || upserted {
			return fmt.Errorf("column %s is both set and incremented", column)
		}
	}
	for _, column := range slices.Sorted(maps.Keys(d.Decrement)) {
		_, updated := d.Update[column]
		_, incremented := d.Increment[column]
		if updated || incremented {
			return fmt.Errorf("column %s is decremented, and also set or incremented", column)
		}
	}
	for _, column := range slices.Concat(d.On, d.InsertOnly) {
		if _, set := d.Upsert[column]; !set {
			return fmt.Errorf("column %s is in on or insert_only, but the upsert gives it no value", column)
		}
	}
	return nil
}
