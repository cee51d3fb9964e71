package query

import (
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/query/candidates"
)

// KeyParam, followed by a position in the primary key, names a parameter of an admission or a
// write. It finds one row also where several share a key: see [row.ExactKey].
const KeyParam = "_tidewire_key"

// KeysParam, followed by such a position, names a list of an admission that takes several keys.
// MaxKeys bounds those keys.
const (
	KeysParam = KeyParam + "s"
	MaxKeys   = 1000
)

// MaxParents bounds the rows of a query about which its policy or guard is asked, for one record
// that they include.
const MaxParents = 100

// AdmissionRequest makes the compiler turn a declared query into an admission: the query for those
// of its rows that, with some input, show the actor one record.
type AdmissionRequest struct {
	AdmissionForm
	// Path names the includes that lead to the record. Without any, it is a row of the query.
	Path []string
	// GuardReads reports whether the query's guard may depend on an input.
	GuardReads func(input string) bool
}

// AdmissionForm tells the admissions of one view apart.
type AdmissionForm struct {
	// Searches tries values for the inputs that no column stands for: see [InputSearch].
	Searches bool
	// IgnoresFilters leaves out the conditions of where that read nothing but the record.
	IgnoresFilters bool
	// ForOwnRow leaves out all fixed filters, if the rule of the record's entity reads the actor.
	ForOwnRow bool
	// UsesOtherRules asks the rules of other entities whether the actor knows the value of an
	// input. They can fail where the query would not, so the first form does without them.
	UsesOtherRules bool
	// ForList asks about many records at once, where that is possible.
	ForList bool
}

// Admission describes a compiled admission.
type Admission struct {
	// TakesKeys means that it selects the records among [KeysParam], and not just one.
	TakesKeys bool
	// Always means that the query shows every row that its entity does.
	Always bool
	// Never means that it shows none in this form.
	Never bool
	// HoldsGiven reports whether it is certain to show one in which some columns are not NULL.
	HoldsGiven func(hasValue func(column string) bool) bool
	// OnlyInputs reports whether it lacks only rows that no input selects.
	OnlyInputs func() bool
	// Personal means that the query's own conditions depend on the actor, on knowing a secret, or
	// on an input that the guard is not asked about.
	Personal bool
	// GuardInput has the column of a selected row for each input that the guard is asked with.
	GuardInput map[string]int
	// GuardLists are those of GuardInput that are lists. Each gets the value as its only item.
	GuardLists []string
	// GuardLacksInput means that the guard may read a required input which no column gives.
	GuardLacksInput bool
	// FiltersOwnRows means that a form with ForOwnRow may show more.
	FiltersOwnRows bool
	// NeedsOtherRules means that a form which uses them may show more.
	NeedsOtherRules bool
	// NeedsSearch means that the actor may get the record with another input than GuardInput.
	NeedsSearch bool
	// Search is nil unless the form has one.
	Search *InputSearch
	// Lookups say how its statement gets from the record to the other tables.
	Lookups []sqlinfo.Lookup
	// AssumedSecrets are the columns of tables without an entity that a free input has to equal.
	AssumedSecrets []string
}

// InputSearch says where candidates for the inputs of an admission come from.
type InputSearch struct {
	Inputs []candidates.Input

	q       *Query
	samples []sample
}

// Sample is a statement that selects the values of a source.
type Sample struct {
	SQL  string
	Args []any
	// Result describes its rows. It is the same for each call, since it is part of the key of a
	// prepared statement.
	Result *row.Table
	// Column is the position of the value in them.
	Column int
	// PolicyOf names the entity whose policy has to allow a row, or is empty.
	PolicyOf string
}
