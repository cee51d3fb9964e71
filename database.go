package tidewire

import (
	"encoding/json"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/mutation"
)

// An Entity is a table together with its access rules, which govern its queries, declared writes
// and row guards. No query over it shows a row or a column that the entity hides.
type Entity struct {
	// Name is the name by which queries, writes and rules refer to the entity.
	Name string
	// From names the table. No query may name this table itself.
	From string
	// Visible is an SQL condition that decides which rows an actor may see, such as "org =
	// $actor.org". Empty means all, which is allowed only under the guard [Public], a Policy or
	// RowSecurity. "TRUE" opens the table on purpose.
	Visible string
	// Policy decides as well as Visible. Nil allows all rows.
	Policy RowPolicy
	// PolicyColumns lists the columns that Policy reads. Nil means all. A declared write asks
	// Policy about a row before storing it; other columns are NULL in that row, and so are values
	// that the database has yet to generate. A denial is final only if none of these columns is
	// generated.
	PolicyColumns []string
	// Columns are the columns that a query may show. A query that chooses none shows all of them.
	// The primary key is always shown. Nil means all columns of the table but those that look
	// secret, such as password_hash. A query may filter and sort by other columns too.
	Columns []string
	// SkipDropped ignores those of Columns that the table does not have.
	SkipDropped bool
	// Writable are the columns that a declared write may take from a client. Nil
	// means none.
	Writable []string
	// Write decides which rows a declared write may change, beside Visible and Policy. All of them
	// hold for the row as it was and as it becomes. An update or a delete needs it, unless Visible
	// demands COLUMN = $actor.id. "TRUE" lets users change every row that they see.
	Write string
	// Insert, Update and Delete replace Write for one operation. Insert also replaces Visible, so
	// that an actor can create a row before being allowed to see it. Subqueries in all of these see
	// the database as it was before the write.
	Insert, Update, Delete string
	// UpdateCheck replaces Update and Write for the row as an update leaves it, like WITH CHECK in
	// a PostgreSQL policy. They then decide only which rows may be updated. Visible holds for both.
	UpdateCheck string
	// Strict locks the inner rows that allow a write until it commits, so that no write commits
	// after a revocation. In PostgreSQL this needs the UPDATE privilege on the inner tables. Writes
	// whose rules have NOT EXISTS, NOT IN, an aggregate or a set run one at a time. A write that
	// changes rows which its own rules read is strict even if this is false.
	Strict bool
	// NeverStrict lets such writes run without locks, so that two at once can both pass a rule.
	NeverStrict bool
	// Every bounds how late access ends or begins where neither a change nor a time in a known row
	// announces it. It applies to all queries and row guards that rest on the entity, and is at
	// least a second. Zero means a minute, or five seconds for policies that read a table which the
	// change feed lacks. Results whose times are all known are not reread at this interval.
	Every time.Duration
	// RowSecurity lets an actor read and write only what PostgreSQL allows the role and the
	// settings of [Options.RowSecurity]: by policies, table grants and column grants. The other
	// fields can narrow that. Declared writes run under the role, so triggers and defaults see the
	// actor.
	RowSecurity bool
	// EvaluatePolicies makes PostgreSQL evaluate the policies for each actor, even if they could be
	// translated into a rule. It needs RowSecurity.
	EvaluatePolicies bool
	// ImportedPolicies is the fingerprint that the command tidewire init records when it copies
	// policies into the conditions. Declared writes then run under the role too, and once the
	// fingerprint differs, the present policies apply as with RowSecurity.
	ImportedPolicies string
	// Unfiltered says that the entity and its rules are meant to read and write tables past their
	// PostgreSQL policies. The node otherwise refuses to run. The entity also keeps its rows in a
	// query that reads an entity with RowSecurity.
	Unfiltered bool
	// Accept lists the codes of findings that are intended here: see [Node.Run].
	Accept []string
}

func (e Entity) toNode() node.Entity {
	return node.Entity{
		Name:             e.Name,
		From:             e.From,
		Visible:          e.Visible,
		Policy:           e.Policy.toNode(),
		PolicyColumns:    e.PolicyColumns,
		Columns:          e.Columns,
		SkipDropped:      e.SkipDropped,
		Writable:         e.Writable,
		Write:            e.Write,
		Insert:           e.Insert,
		Update:           e.Update,
		Delete:           e.Delete,
		UpdateCheck:      e.UpdateCheck,
		Strict:           e.Strict,
		NeverStrict:      e.NeverStrict,
		Every:            e.Every,
		RowSecurity:      e.RowSecurity,
		EvaluatePolicies: e.EvaluatePolicies,
		ImportedPolicies: e.ImportedPolicies,
		Unfiltered:       e.Unfiltered,
		Accept:           e.Accept,
	}
}

// A RowPolicy decides in Go whether an actor may see a row. actor is a flat JSON object of the id
// and the claims, such as {"id":"ann","org":7}. Calls come from several goroutines, also for a row
// that has just left a result.
//
// An error means that the policy could not decide. The row then stays shown or hidden, and the
// policy is asked again. After ten minutes of errors, the row is hidden.
type RowPolicy func(actor json.RawMessage, r PolicyRow) (visible bool, err error)

func (p RowPolicy) toNode() live.Policy {
	if p == nil {
		return nil
	}
	return func(actor json.RawMessage, r live.PolicyRow) (bool, error) {
		return p(actor, PolicyRow{r})
	}
}

// A PolicyRow is a row as a [RowPolicy] sees it, with all columns of its table.
type PolicyRow struct{ row live.PolicyRow }

// Value returns the value of a column. It returns false if the table has no such column.
func (r PolicyRow) Value(column string) (Value, bool) { return r.row.Value(column) }

// A Value is one cell of a row. Each of its methods Bool, Int, Float, Text and Time reads the
// values of one [ValueKind], and is meaningless for NULL and for any other kind: Int of a text is
// zero. So a policy tests Kind first. String returns any value as PostgreSQL writes it.
type Value = row.Value

// ValueKind is the type of a [Value]. Its method String returns the name of the type.
type ValueKind = row.Kind

// These are the usual kinds of a [Value]. SQLite has only NULL, integers, floats, texts and bytes.
const (
	KindNull  ValueKind = row.Null
	KindBool  ValueKind = row.Bool
	KindInt   ValueKind = row.Int
	KindFloat ValueKind = row.Float
	KindText  ValueKind = row.Text
	KindTime  ValueKind = row.TimestampTZ
)

// A Rule is a named condition, which other conditions call like a function:
// member(project_id, 'owner').
type Rule struct {
	Name string
	// Args name the arguments, which Where reads as $name. A rule sees only its arguments, $actor
	// and the tables of its own subqueries.
	Args  []string
	Where string
	// Accept lists the codes of findings that are intended here: see [Node.Run].
	Accept []string
}

// A Set is a named SELECT of one column, which conditions test with "column IN SET name".
type Set struct {
	Name string
	// SQL may read $actor, but no inputs.
	SQL string
	// Watch and Entities are as in [Query].
	Watch    map[string]string
	Entities []string
	// Unfiltered makes the set read whole tables, as a subquery does. Otherwise entities apply.
	Unfiltered bool
	// Accept lists the codes of findings that are intended here: see [Node.Run].
	Accept []string
}

// A Query declares a live query, whose rows follow the database. Its fields are the keys of a query
// in tidewire.yaml. docs/reference/query-language.md has the SQL that conditions may use.
type Query struct {
	// Name is the name by which clients ask for the query.
	Name string
	// Guard decides who may subscribe: Access.Action is [ActionQuery], and Access.Channel the
	// query's name. Nil denies it to clients.
	Guard Guard
	// Entity names the entity whose rows the query shows.
	Entity string
	// From names a table that has no entity, in place of Entity.
	From string
	// Where is an SQL condition that decides which rows belong to the result. $name is an input
	// from the client, and $actor.name a claim, which is NULL if it is missing. Empty means all.
	Where string
	// Order is a list of columns: "created_at DESC NULLS LAST, title". It may also name an include
	// that is an aggregate, or a column of a One: "comments DESC, author.name". With a search in
	// Where, it may name relevance. The primary key is always added at the end.
	Order string
	// Limit bounds the result. Zero means no limit.
	Limit int
	// Page replaces Limit by a window that the client grows and moves.
	Page Page
	// Columns are the columns that clients see, together with the primary key. Nil means all that
	// the entity shows, or without an entity all but those that look secret.
	Columns []string
	// SkipDropped ignores those of Columns that the table does not have.
	SkipDropped bool
	// Include adds related rows and aggregates to each row, by name.
	Include map[string]Include
	// Input declares inputs. One that is not declared is required, and has the type of the first
	// column that it is compared with.
	Input map[string]Param
	// Every has the query read again at this interval, which is at least a second. Zero means a
	// minute if Where reads $now, the server's clock, and otherwise never.
	Every time.Duration

	// Orders are orders by name, of which the input order chooses one. Order is the default, and
	// may be one of these names.
	Orders map[string]string
	// Filter lists the columns that a client may test with the input filter, which narrows Where.
	// A column of an include is written "labels.id". The query needs an entity, and must show them.
	Filter []string
	// Sort lists the names by which a client may sort with the input sort, which replaces Order.
	// Each is a shown column, or whatever else Order can name. With NULLS LAST after it, rows
	// without a value come last in both directions.
	Sort []string

	// Visible decides which rows an actor may see, beside the entity's rule. Empty means all.
	Visible string
	// Policy decides for each row what Visible cannot say. Each actor then has a result of its
	// own, which costs more. Nil allows all rows.
	Policy RowPolicy
	// PolicyClaims lists the top-level claims that Policy and the entity's policy read. A token
	// refresh that changes only other claims keeps the result. Nil means that they may read any.
	PolicyClaims []string

	// Group and Values make the result one row for each group, or one total without Group. Values
	// maps names to count(*), or to count, sum, min or max of a column. Both may use only Columns.
	// Order and Limit apply to the groups.
	Group  []string
	Values map[string]string

	// SQL is any single SELECT, in place of a table and its conditions. A table that has an entity
	// has only the rows and columns that the entity shows.
	SQL string
	// Key names the columns that identify a row of SQL. Nil means all, and rows may be equal.
	Key []string
	// Watch maps tables of SQL to conditions. Changes of other rows cause no read.
	Watch map[string]string
	// Entities chooses the entity for tables of SQL that have several.
	Entities []string
	// Unfiltered allows SQL to read tables without a rule, and to bypass entities through functions
	// or schema-qualified names. In any query, it keeps PostgreSQL's policies from being applied to
	// tables whose entity lacks RowSecurity.
	Unfiltered bool
	// RowSecurity runs SQL under the PostgreSQL role and the settings of the actor, so it may read
	// views and call functions.
	RowSecurity bool

	// Accept lists the codes of findings that are intended here: see [Node.Run].
	Accept []string
}

func (q Query) toNode() node.Query {
	return node.Query{
		Guard:        q.Guard.toNode(),
		Entity:       q.Entity,
		Policy:       q.Policy.toNode(),
		PolicyClaims: q.PolicyClaims,
		Accept:       q.Accept,
		Definition: query.Definition{
			Name:        q.Name,
			From:        q.From,
			Where:       q.Where,
			Order:       q.Order,
			Limit:       q.Limit,
			Page:        query.Page(q.Page),
			Columns:     q.Columns,
			SkipDropped: q.SkipDropped,
			Include:     convertValues(q.Include, Include.toNode),
			Input:       convertValues(q.Input, Param.toNode),
			Every:       q.Every,
			Orders:      q.Orders,
			Filter:      q.Filter,
			Sort:        q.Sort,
			Visible:     q.Visible,
			Group:       q.Group,
			Values:      q.Values,
			SQL:         q.SQL,
			Key:         q.Key,
			Watch:       q.Watch,
			Entities:    q.Entities,
			Unfiltered:  q.Unfiltered,
			RowSecurity: q.RowSecurity,
		},
	}
}

// A Param declares an input of a [Query].
type Param struct {
	// Type is bool, int, number, text, uuid, date, timestamp, timestamptz or bytes. Empty means the
	// type of the first column that the parameter is compared with.
	Type string
	// List makes the parameter a list, for IN $name.
	List bool
	// Optional allows the parameter to be missing. It is then Default, or NULL if there is no
	// Default.
	Optional bool
	// Default is the value of a missing parameter. It makes the parameter optional.
	Default json.RawMessage
	// Max bounds the bytes of a text, and the length of a list. Zero means 4,096 and 64.
	Max int
}

func (p Param) toNode() query.Param { return query.Param(p) }

// Page makes a [Query] paginated. Its result is one window, which the client grows and moves.
type Page struct {
	// Size is the number of rows of the first window. A limit is rounded up to Size × 2ⁿ.
	Size int
	// Max is the number of rows of the largest window. It is at most 9,999, and zero means
	// 16 × Size.
	Max int
}

// An Include adds related rows, or an aggregate of them, to each row of a result. It has only the
// rows and columns that the related entity shows to the actor.
type Include struct {
	// Exactly one of these names the entity. Sum, Min and Max also name a column: "task.points".
	One, Many, Count, Sum, Min, Max string
	// By names the foreign key: a column of the related table or, for One, of the parent.
	By string
	// On replaces By. It maps columns of the related table to the parent's columns that they equal.
	On map[string]string
	// Through replaces By. It names a junction table, its column for the parent's key and its
	// column for the related row's key: "task_labels (task_id, label_id)".
	Through string
	// Where may use the query's inputs, $actor and parent.column.
	Where string
	Order string
	// Limit bounds the rows of a Many for each parent.
	Limit   int
	Columns []string
	Include map[string]Include
}

func (i Include) toNode() node.Include {
	return node.Include{
		One:     i.One,
		Many:    i.Many,
		Count:   i.Count,
		Sum:     i.Sum,
		Min:     i.Min,
		Max:     i.Max,
		By:      i.By,
		On:      i.On,
		Through: i.Through,
		Where:   i.Where,
		Order:   i.Order,
		Limit:   i.Limit,
		Columns: i.Columns,
		Include: convertValues(i.Include, Include.toNode),
	}
}

// convertValues converts each value of a map. Nil stays nil.
func convertValues[From, To any](values map[string]From, convert func(From) To) map[string]To {
	if values == nil {
		return nil
	}
	converted := make(map[string]To, len(values))
	for name, value := range values {
		converted[name] = convert(value)
	}
	return converted
}

// A Mutation declares a named write, which takes effect at most once. Package [mutation] has the
// guarantees.
type Mutation struct {
	// Name is the name by which clients ask for it.
	Name string
	// Aliases are names of earlier versions: a write may wait in a browser for months.
	Aliases []string
	// Guard decides who may do it: Access.Action is [ActionMutate], Access.Channel the name. Nil
	// denies it to clients.
	Guard Guard
	// Run does it. postgres.Mutate and sqlite.Mutate make it of a Go function.
	Run mutation.Runner
	// Write does it without a function, in place of Run.
	Write *Write
	// Require is a condition over the input and the actor, in the language of an entity's rules,
	// such as "$id IN WRITABLE ticket". Unless it is true, the response is WRITE_FORBIDDEN. It is
	// checked first in the mutation's transaction, which must be one of the node's database. A Run
	// that is no [mutation.Mutation] has none, so it is checked before each attempt. Empty means
	// TRUE.
	Require string
	// Claims lists the claims that Guard, Run and the entity's policy read. A write runs only with
	// the values that it was made with. Nil means all but those of the token itself, such as exp.
	Claims []string
	// Input declares limits, defaults and aliases of inputs. They apply before Require, and a
	// failure is INPUT_INVALID with its fields. Inputs that it does not list are not affected.
	Input []Input
	// Webhooks may have [WebhookCommitted], which stores an event in the mutation's transaction for
	// [Options.Webhook]. That transaction must be one of the node's database.
	Webhooks []WebhookType
	// Accept lists the codes of findings that are intended here: see [Node.Run].
	Accept []string
}

func (m Mutation) toNode() node.Mutation {
	converted := node.Mutation{
		Name:     m.Name,
		Aliases:  m.Aliases,
		Guard:    m.Guard.toNode(),
		Run:      m.Run,
		Write:    (*node.Write)(m.Write),
		Require:  m.Require,
		Claims:   m.Claims,
		Webhooks: m.Webhooks,
		Accept:   m.Accept,
	}
	for _, input := range m.Input {
		converted.Input = append(converted.Input, node.Input(input))
	}
	return converted
}

// A Write declares what a [Mutation] changes, under the rules of an entity. It has one of Insert,
// Upsert, Update, Increment, Delete, Steps and SQL. Increment may also stand beside Update or
// Upsert, and Decrement alone or beside Update and Increment.
//
// The maps give each column a value. A text that begins with $ has a meaning:
//
//	$name          an input from the client
//	$actor.name    the actor's id, a claim, or a path such as org.id
//	$new.uuid      a random UUID; $new.uuid7 is ordered by time
//	$now           the time of the write
//	$$text         the text "$text"
type Write struct {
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
	// Steps are several writes that are applied together or not at all.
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
	// RowSecurity runs SQL under the role and the settings of the actor: see [RowSecurity].
	RowSecurity bool
	// Unfiltered says that SQL is meant to get past rules and PostgreSQL's policies. Without it,
	// SQL needs [Mutation.Require], RowSecurity or the guard [Public].
	Unfiltered bool
}

// A Step is one write of [Write.Steps]. It has the fields of a [Write] from Entity to Delete, and
// these:
//
//   - Name lets later steps refer to its row as $step.NAME.column, and puts it into the result.
//   - Each repeats the step for each $item of a list in the input, such as "$items".
//   - Key maps the columns of the primary key to values, for an update, an increment or a delete.
//   - MayMiss lets Where match no row. Otherwise that ends the mutation with RECORD_GONE.
type Step = node.Step

// An Input declares one input of a [Mutation].
type Input struct {
	// Name is that of the input, or "lines.qty" for a member of each item of the list "lines".
	Name string
	// Aliases are former names, which clients may still send. Those of a member have no dot.
	Aliases []string
	// Type is bool, int, number, text, uuid, date, timestamp, timestamptz or bytes. Empty means
	// whatever the other limits and the column accept.
	Type string
	// List makes the input a list. Type, Range and In then apply to each item.
	List bool
	// Optional allows the input to be absent or null.
	Optional bool
	// Default is the value of an absent input. Nil means none.
	Default any
	// Max bounds the bytes of a text, or the items of a list. Zero means no bound.
	Max int
	// Length bounds the code points of a text, or the items of a list.
	Length Bounds
	// Range bounds a number, which may be sent as a string.
	Range Bounds
	// In lists the allowed strings, numbers or booleans. Nil allows all.
	In []any
}

// Bounds are the inclusive Min and Max of an [Input]. Each is a number, or nil for none.
type Bounds = node.Bounds

// MutateOptions are the optional arguments of [Node.Mutate].
type MutateOptions struct {
	// Key makes a repeated call return the first one's answer instead of writing again. It has up
	// to 128 visible ASCII characters without quotes and commas. Empty means a new one.
	Key string
}
