package write

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/timeformat"
	"github.com/tidewire/tidewire/internal/query"
)

// Description is what a client has to know of a write.
type Description struct {
	// Key are the columns that name the record.
	Key    []string
	Params []Param
	// Values are those of Insert, Upsert or Update, with the form of $now that fits the column.
	// In an array or an object too, a text that begins with one $ is a parameter.
	Values map[string]any
	// Defaults are what a new record has in columns for which there may be no value. Those that
	// only the database can tell are missing.
	Defaults map[string]any
	// Returns has the columns of each statement with RETURNING. Only [Write.Inspect] sets it.
	Returns [][]row.Column
	// Increments are the amounts of Increment, in the form of Values. An upsert also has them among
	// its Values, for a new record.
	Increments map[string]any
	// Decrements are the amounts of Decrement, in the same form.
	Decrements map[string]any
	// Where is the condition that finds the rows, or nil.
	Where *query.Predicate
	// On are the columns by which an upsert finds its record, and InsertOnly those of its Values
	// that an existing record keeps, including the keys.
	On, InsertOnly []string
	// Steps describe Definition.Steps. Params then has the inputs of all.
	Steps []StepDescription
}

// Param is a parameter that the client gives.
type Param struct {
	Name string
	Type row.Type // Kind is Null if it is not known, as in a statement of SQL
	// Optional means that it may be left out, and Null that it may be null.
	Optional, Null bool
	// List means that steps are repeated for its items. Items describes the members of those, or
	// has one parameter without a name if they are plain values.
	List  bool
	Items []Param
}

// Describe describes the write. [Write.Prepare] has been called.
func (w *Write) Describe() Description {
	d := w.describe()
	d.Params = w.withRequired(d.Params)
	return d
}

func (w *Write) describe() Description {
	if w.steps != nil {
		return w.describeSteps()
	}
	var d Description
	for _, s := range w.sql {
		for _, name := range s.params {
			if isInput(name) && !slices.ContainsFunc(d.Params, func(p Param) bool { return p.Name == name }) {
				d.Params = append(d.Params, Param{Name: name})
			}
		}
	}
	p := w.plan.Load()
	if p == nil {
		return d
	}
	for _, c := range p.table.Key {
		d.Key = append(d.Key, p.table.Columns[c].Name)
	}
	if w.def.Insert == nil && w.step == nil {
		for i, name := range p.keys {
			d.Params = append(d.Params, Param{Name: name, Type: p.table.Columns[p.table.Key[i]].Type})
		}
	}
	for _, s := range p.sets {
		if !s.fromClient() || slices.ContainsFunc(d.Params, func(p Param) bool { return p.Name == s.param }) {
			continue
		}
		c := p.table.Columns[s.column]
		null := !c.NotNull && !slices.Contains(p.table.Key, s.column)
		param := Param{Name: s.param, Type: c.Type, Null: null, Optional: null || c.Default != "" || w.def.Update != nil}
		if w.isAmount(c) {
			param.Null, param.Optional = false, false
		}
		d.Params = append(d.Params, param)
	}
	for _, s := range p.sets {
		for _, leaf := range s.leaves() {
			if s.template != nil && leaf.fromClient() { // It may be any JSON, but is required.
				d.Params = withParam(d.Params, Param{Name: leaf.param, Null: true})
			}
		}
	}
	d.Values, d.Defaults = map[string]any{}, map[string]any{}
	always := map[int]bool{} // columns that the client cannot leave out
	for _, s := range p.sets {
		c := p.table.Columns[s.column]
		v := describeValue(c, s.source)
		switch {
		case s.subtracts:
			if d.Decrements == nil {
				d.Decrements = map[string]any{}
			}
			d.Decrements[c.Name] = v
			if s.fromClient() { // It is required, whichever other column reads it.
				d.Params = withParam(d.Params, Param{Name: s.param})
			}
		case s.adds && d.Increments == nil:
			d.Increments = map[string]any{c.Name: v}
		case s.adds:
			d.Increments[c.Name] = v
		case v != nil:
			d.Values[c.Name] = v
		}
		always[s.column] = !slices.ContainsFunc(d.Params, func(p Param) bool { return p.Name == s.param && p.Optional })
	}
	shown := w.shownColumns(p)
	for i, c := range p.table.Columns {
		if w.def.Insert == nil || always[i] || !slices.Contains(shown, i) {
			continue
		}
		if v, known := defaultOf(c); known {
			d.Defaults[c.Name] = v
		}
	}
	return d
}

// describeValue returns a value in the form of [Description.Values]. It is nil if only the server
// can tell, as for a time without a date.
func describeValue(c row.Column, s source) any {
	switch {
	case s.template != nil:
		return describeJSON(s.template.tree)
	case s.now == timeformat.Auto && c.Type.Kind == row.Opaque:
		return nil
	case s.now == timeformat.Auto:
		return timeformat.Of(c)
	case s.now != "":
		return s.now
	case s.param != "":
		return "$" + s.param
	}
	v, err := valueOf(c.Type, s.literal)
	if err != nil {
		return nil
	}
	shown, _ := shownAs(c.Type, v)
	return shown
}

// Inspect is [Write.Describe] with the types that the database reports for statements of SQL.
func (w *Write) Inspect(ctx context.Context) (Description, error) {
	d := w.Describe()
	db, ok := w.db.(signer)
	if !ok {
		return d, nil
	}
	for _, s := range w.sql {
		signature, err := db.Signature(ctx, s.sql)
		if err != nil {
			return d, err
		}
		for i, p := range d.Params {
			if n := slices.Index(s.params, p.Name); n >= 0 && n < len(signature.Params) && p.Type.Kind == row.Null {
				d.Params[i].Type, d.Params[i].Null = signature.Params[n], true
			}
		}
		var columns []row.Column
		for _, c := range signature.Columns {
			if w.returns(w.returning.Load(), &s, c) {
				columns = append(columns, c.Column)
			}
		}
		if s.returning && len(signature.Columns) > 0 {
			d.Returns = append(d.Returns, columns)
		}
	}
	return d, nil
}

// defaultOf returns what a column has in a new record that gives it no value, as Values have it. It
// is not known if only the database can tell.
func defaultOf(c row.Column) (v any, known bool) {
	if c.Computed || c.Default == "" && c.NotNull {
		return nil, false
	}
	switch strings.ToLower(c.Default) {
	case "":
		return nil, true
	case "current_timestamp", "now()", "datetime('now')":
		if isDynamic(c.Type) {
			return timeformat.SQL, true
		}
		// Other columns have it as text, in a form of the database's own.
		return timeformat.Of(c), c.Type.Kind == row.Date || c.Type.Kind == row.Timestamp || c.Type.Kind == row.TimestampTZ
	case "current_date":
		return timeformat.Date, true
	}
	m := sqldialect.ConstantDefault.FindStringSubmatch(c.Default)
	if m == nil {
		return nil, false
	}
	if strings.EqualFold(m[2], "null") {
		return nil, true
	}
	text := strings.ReplaceAll(m[1], "''", "'") + m[2]
	value, err := row.ParseText(c.Type, text)
	if isDynamic(c.Type) {
		raw, _ := json.Marshal(text)
		if m[2] != "" {
			raw = []byte(strings.ToLower(text))
		}
		value, err = query.ParseValue(c.Type, raw)
	}
	if err != nil {
		return nil, false
	}
	return shownAs(c.Type, value)
}

// shownAs returns a value as lists show it, in the form of Values.
func shownAs(t row.Type, v row.Value) (any, bool) {
	raw := json.RawMessage(row.AppendJSON(nil, t, v))
	if raw[0] == '"' || hasDollarText(raw) {
		return describeJSON(decodeJSON(raw)), true
	}
	return raw, true
}
