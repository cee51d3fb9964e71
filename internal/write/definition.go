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
// Increment. The public tidewire.Write documents its fields.
type Definition struct {
	Entity       string
	Insert       map[string]any
	Upsert       map[string]any
	On           []string
	InsertOnly   []string
	Update       map[string]any
	Increment    map[string]any
	Decrement    map[string]any
	Where        string
	MayHide      []string
	Delete       bool
	Steps        []Step
	SQL          []string
	Conflict     bool
	WithholdRows bool
	RevealRows   bool
	RowSecurity  bool
	Unfiltered   bool
}

// Kinds counts the kinds of write that a definition has.
func (d Definition) Kinds() (n int) {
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
	hasOwnEntity := d.SQL == nil && d.Steps == nil
	switch err := d.CheckOptions(); {
	case d.Kinds() != 1:
		return errors.New("it has one of insert, upsert, update, increment, delete, steps and sql")
	case err != nil:
		return err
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
	case d.Decrement != nil && len(d.Decrement) == 0:
		return errors.New("a decrement must name at least one column")
	case d.Steps != nil:
		_, err := parseSteps(d.Steps)
		return err
	}
	return d.checkColumns()
}

// CheckOptions returns an error for an option that the kind of write lacks, or that contradicts
// another. The definition need not have a kind.
func (d Definition) CheckOptions() error {
	updates := d.Upsert == nil && (d.Update != nil || d.amounts() != nil)
	switch {
	case d.Conflict && d.Update == nil:
		return errors.New("only an update can have a conflict")
	case d.Unfiltered && d.SQL == nil:
		return errors.New("unfiltered needs sql: for other writes, set it on the entity")
	case d.WithholdRows && d.SQL == nil:
		return errors.New("withhold_rows needs sql: to keep columns of an entity from clients, use its hide")
	case d.RevealRows && d.SQL == nil:
		return errors.New("reveal_rows needs sql: other writes return the columns that queries show")
	case d.RevealRows && d.WithholdRows:
		return errors.New("reveal_rows contradicts withhold_rows: remove one of them")
	case d.RowSecurity && d.SQL == nil:
		return errors.New("only a sql mutation has row_security: set it on the entity")
	case d.Upsert == nil && len(d.On)+len(d.InsertOnly) > 0:
		return errors.New("only an upsert has on and insert_only")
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
	}
	return nil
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
