package analysis

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// value is a literal or a parameter.
type value struct {
	literal any // a string or a [json.Number]; nil if its value is unknown
	param   int // counted from 1; zero for a literal
	isArray bool
	// isConverted means that it is cast to a type other than text, which may change its spelling.
	isConverted bool
}

// valueOf reads a literal or a parameter, with any casts.
func valueOf(ts terms) (v value, ok bool) {
	ts = ts.bare()
	operand, typeName := ts.cut("::")
	if len(ts) == 2 && ts.has(0, "cast") {
		operand, typeName = ts[1].inner.cut("as")
	}
	if len(operand) < len(ts) || typeName != nil {
		return castOf(operand, typeName)
	}
	if len(ts) != 1 {
		return v, false
	}
	switch t := ts[0]; {
	case t.Kind == sqltext.Param:
		v.param, _ = strconv.Atoi(t.Text) // A name leaves the value unknown.
	case t.Kind == sqltext.Number:
		v.literal = json.Number(t.Text)
	case t.Kind != sqltext.String:
		return v, false
	case t.Raw[0] == '\'' && !strings.Contains(t.Text, escaped):
		v.literal = t.Text
	}
	return v, true
}

// castOf reads a value that is cast to a type without modifiers, or to an array of one.
func castOf(operand, typeName terms) (value, bool) {
	name, rest := typeName.dotted()
	isArray := len(rest) == 1 && rest.has(0, "[") && len(rest[0].inner) == 0
	if name == nil || len(rest) > 0 && !isArray {
		return value{}, false
	}
	v, ok := valueOf(operand)
	isText := slices.Contains([]string{"text", "varchar"}, strings.ToLower(name[0]))
	v.isConverted = v.isConverted || !isText
	return v, ok
}

// fits reports whether the value, as the statement has it, is the one that a column must equal.
func (v value) fits(c column) bool { return !v.isConverted || familyOf(c.described().Type) != texts }

// Watch says that the rows with some hashes on a path may affect a result.
type Watch struct {
	Path   Path
	Hashes []uint32
	// Unindexed has the table and, in In, the column whose index would spare a whole table. It may
	// be nil.
	Unindexed *Step
	// SkipsInserts means that a new row of the whole table cannot affect the result by itself.
	SkipsInserts bool
}

// longList is the length beyond which a key drops its list, if it has a selective test too.
const longList = 200

// Bind returns the watches of a statement with its parameters, which are decoded JSON with numbers
// as [json.Number].
func (p *Plan) Bind(params []any) []Watch {
	if p.marks > 0 && p.marks != len(params) { // It is unknown which parameter a mark stands for.
		params = nil
	}
	watches := make([]Watch, 0, len(p.keys))
	for _, k := range p.keys {
		if w := p.bindKey(k, params); len(w.Hashes) > 0 {
			watches = append(watches, w)
		}
	}
	return watches
}

// bindKey leaves out the tests whose values are unknown. Without any test, it watches the whole
// table.
func (p *Plan) bindKey(k key, params []any) Watch {
	w := Watch{Path: slices.Clone(k.path), Hashes: []uint32{0}}
	last := &w.Path[len(w.Path)-1]
	isSelective := false
	for _, t := range k.tests {
		folded, known := p.foldTest(t, params)
		isSecondList := len(w.Hashes) > 1 && len(folded) > 1 // Any parameter may be an array.
		if !known || isSecondList || isSelective && len(folded) > longList {
			continue
		}
		isSelective = isSelective || t.isSelective()
		last.Out = append(last.Out, t.described().Name)
		var hashes []uint32
		for _, before := range w.Hashes {
			for _, text := range folded {
				hashes = append(hashes, Hash(before, text))
			}
		}
		w.Hashes = hashes
	}
	if last.Out == nil {
		w.Path = WholeTable(k.path[0].Table)
	}
	if k.tests == nil && k.unindexed.use != nil {
		w.Unindexed = &Step{Table: k.unindexed.use.table.Name, In: k.unindexed.described().Name}
	}
	return w
}

// foldTest returns the folded values of a test, without NULL.
func (p *Plan) foldTest(t test, params []any) (folded []string, known bool) {
	for _, v := range t.values {
		given := v.literal
		switch {
		case v.param >= 1 && v.param <= len(params):
			given = params[v.param-1]
		case given == nil:
			return nil, false
		}
		elements, isList := given.([]any)
		if !isList && v.isArray { // The array is given as a text.
			return nil, false
		}
		if !isList {
			elements = []any{given}
		}
		for _, element := range elements {
			if element == nil {
				continue
			}
			text, ok := p.foldGiven(t.described().Type, element)
			if !ok {
				return nil, false
			}
			folded = append(folded, text)
		}
	}
	return folded, true
}

// foldGiven is [Fold] for a value of a statement.
func (p *Plan) foldGiven(columnType row.Type, given any) (string, bool) {
	switch given := given.(type) {
	case string:
		if !isInstant(given) {
			return foldText(columnType, given)
		}
	case json.Number:
		// Unless parameters are passed as texts, the database may convert a text column instead.
		if familyOf(columnType) == integers || p.dialect.TypedParams {
			return foldText(columnType, given.String())
		}
	}
	return "", false
}

// isInstant reports whether a text may stand for a Date of JavaScript, which a driver would have
// passed in another form.
func isInstant(text string) bool {
	if !strings.HasSuffix(text, "Z") {
		return false
	}
	_, err := time.Parse(time.RFC3339, text)
	return err == nil
}
