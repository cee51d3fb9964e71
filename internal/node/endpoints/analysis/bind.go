package analysis

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/tidewire/tidewire/internal/db/row"
)

// Watch says that the rows with some hashes on a path may affect a result.
type Watch struct {
	Path   Path
	Hashes []uint32

	// The other fields describe only a whole table.

	// Unindexed has the table and, in In, the column whose index would give it a key, or is nil.
	Unindexed *Step
	// IsTooFar means that its key would need more than [MaxJoins], and HasLongList that its key has
	// too many values.
	IsTooFar, HasLongList bool
	// HasWrongCount means that the statement has got too many or too few parameters.
	HasWrongCount bool
	// SkipsInserts means that a new row cannot affect the result by itself.
	SkipsInserts bool
}

// A key drops a list of more than maxList values, or of more than longList if it has a selective
// test too.
const longList, maxList = 200, 5000

// binder holds the state of one [Plan.Bind].
type binder struct {
	*Plan
	given []any
	steps int
}

// Bind returns the watches of a statement with its parameters, which are decoded JSON with numbers
// as [json.Number]. steps measures the work.
func (p *Plan) Bind(params []any) (watches []Watch, steps int) {
	b := &binder{Plan: p, given: p.trusted(params)}
	for _, k := range p.keys {
		if w := b.bindKey(k); len(w.Hashes) > 0 {
			w.HasWrongCount = p.params != len(params)
			watches = append(watches, w)
		}
	}
	return watches, b.steps
}

// trusted returns nil for too many or too few parameters, whose positions are then unknown.
func (p *Plan) trusted(params []any) []any {
	if p.params != len(params) {
		return nil
	}
	return params
}

// NotNull returns the parameters that the statement tests with IS NULL, and that have a value. An
// analysis that knows them finds better keys.
func (p *Plan) NotNull(params []any) (numbers []int) {
	if p.trusted(params) == nil {
		return nil
	}
	for _, number := range p.optional {
		switch params[number-1].(type) {
		case string, json.Number, bool:
			numbers = append(numbers, number)
		case []any:
			if p.dialect.ArrayParams { // Other drivers write the elements into the statement.
				numbers = append(numbers, number)
			}
		}
	}
	return numbers
}

// bindKey leaves out the tests whose values are unknown, or too many. Without any test, it watches
// the whole table.
func (b *binder) bindKey(k key) Watch {
	w := Watch{Path: slices.Clone(k.path), Hashes: []uint32{0}, SkipsInserts: k.skipsInserts}
	w.IsTooFar = k.isTooFar && k.tests == nil
	b.steps += len(k.path)
	last := &w.Path[len(w.Path)-1]
	isSelective := false
	for _, t := range k.tests {
		folded, known := b.foldTest(t)
		w.HasLongList = w.HasLongList || len(folded) > maxList || b.steps > maxSteps
		isSecondList := len(w.Hashes) > 1 && len(folded) > 1 // Any parameter may be an array.
		if !known || isSecondList || isSelective && len(folded) > longList {
			continue
		}
		isSelective = isSelective || t.isSelective()
		last.Out = append(last.Out, t.described().Name)
		var hashes []uint32
		for _, before := range w.Hashes {
			for _, text := range folded {
				b.steps += len(k.path) + len(text)/bytesPerStep // Each step of a path gets the hash.
				if b.steps > maxSteps {
					return Watch{Path: WholeTable(k.path[0].Table), Hashes: []uint32{0}, HasLongList: true}
				}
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

const bytesPerStep = 32

// foldTest returns the folded values of a test, without NULL. It stops after too many.
func (b *binder) foldTest(t test) (folded []string, known bool) {
	for _, v := range t.values {
		elements, known := b.elementsOf(v)
		if !known {
			return folded, false
		}
		for _, element := range elements {
			b.spendOn(element)
			if b.steps > maxSteps || len(folded) > maxList {
				return folded, false
			}
			if element == nil {
				continue
			}
			text, ok := b.foldGiven(t.described().Type, element)
			if !ok || !v.keeps(element) {
				return nil, false
			}
			folded = append(folded, text)
		}
	}
	return folded, true
}

func (b *binder) spendOn(given any) {
	text, _ := given.(string)
	number, _ := given.(json.Number)
	b.steps += 1 + (len(text)+len(number))/bytesPerStep
}

// elementsOf returns the elements of a value. Any but an array has one.
func (b *binder) elementsOf(v value) (elements []any, known bool) {
	given := v.literal
	switch {
	case v.param >= 1 && v.param <= len(b.given):
		given = b.given[v.param-1]
	case given == nil:
		return nil, false
	}
	b.steps++
	if b.steps > maxSteps {
		return nil, false
	}
	if list, isList := given.([]any); isList {
		return list, true
	}
	if !v.isArray || given == nil {
		return []any{given}, true
	}
	b.spendOn(given)
	text, _ := given.(string)
	return parseArray(text)
}

var plainElement = regexp.MustCompile(`^(?:"[^"\\]*"|[^"\\{}\s\v]+)$`)

// parseArray reads an array of PostgreSQL such as {1,2} or {"a","b"}. It knows no escapes, no comma
// within an element, and no second dimension.
func parseArray(text string) (elements []any, ok bool) {
	inner, isOpened := strings.CutPrefix(text, "{")
	inner, isClosed := strings.CutSuffix(inner, "}")
	if !isOpened || !isClosed || inner == "" {
		return nil, isOpened && isClosed
	}
	for element := range strings.SplitSeq(inner, ",") {
		if !plainElement.MatchString(element) {
			return nil, false
		}
		if !strings.EqualFold(element, "null") {
			elements = append(elements, strings.Trim(element, `"`))
		}
	}
	return elements, true
}

// keeps reports whether an element of the value keeps its hash through casts and changes of case.
func (v value) keeps(element any) bool {
	if v.maxLength == 0 && !v.needsASCII {
		return true
	}
	text := fmt.Sprint(element)
	isASCII := !strings.ContainsFunc(text, func(r rune) bool { return r > unicode.MaxASCII })
	return (v.maxLength == 0 || len(text) <= v.maxLength) && (isASCII || !v.needsASCII)
}

// foldGiven is [Fold] for a value of a statement.
func (p *Plan) foldGiven(columnType row.Type, given any) (string, bool) {
	family := familyOf(columnType)
	switch given := given.(type) {
	case bool:
		return strconv.FormatBool(given), family == booleans
	case string:
		if truth, isTruth := truths[given]; isTruth && family == booleans && p.dialect.TypedParams {
			return strconv.FormatBool(truth), true
		}
		if !isInstant(given) {
			return foldText(columnType, given)
		}
	case json.Number:
		// Unless parameters are passed as texts, the database may convert a text column instead.
		if family == integers || family == booleans || p.dialect.TypedParams {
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
