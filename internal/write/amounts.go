package write

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// amounts returns those of Increment and Decrement, or nil if there are none.
func (d Definition) amounts() map[string]any {
	if d.Decrement == nil {
		return d.Increment
	}
	all := maps.Clone(d.Decrement)
	maps.Copy(all, d.Increment)
	return all
}

func (w *Write) subtracts(column string) bool {
	_, found := w.def.Decrement[column]
	return found
}

// checkSign rejects a decrement that would add to its column, or take nothing from it.
func (w *Write) checkSign(c row.Column, amount row.Value) error {
	if !w.subtracts(c.Name) || w.hasOwnMinimum(c.Name) {
		return nil
	}
	zero, err := valueOf(c.Type, []byte("0"))
	if err == nil && row.Compare(amount, zero, c.Type.Collation) <= 0 {
		return errors.New("the amount of a decrement must be positive")
	}
	return err
}

// needsAmount reports whether the client must not leave out the input of a column. Otherwise it
// could have one part of a mutation without the other, such as an order without its stock.
func (r *run) needsAmount(omitted set) bool {
	isAmount := func(s set) bool { return r.w.isAmount(r.table.Columns[s.column]) }
	if !isAmount(omitted) || r.w.isOptional(omitted.param) {
		return false
	}
	hasAmount := slices.ContainsFunc(r.sets, func(s set) bool { return isAmount(s) && (!s.fromClient() || r.in.given[s.param] != nil) })
	isRequired := slices.ContainsFunc(r.in.required, func(p query.InputParam) bool { return p.Name == omitted.param })
	return omitted.subtracts || isRequired || r.w.readersOf(omitted.param) > 1 || !hasAmount && (r.w.inSteps || r.w.def.Where != "")
}

func (w *Write) isItemParam(param string) bool {
	return w.step != nil && slices.Contains(w.step.itemParams, param)
}

// isOptional reports whether generated types let a client leave out a parameter.
func (w *Write) isOptional(param string) bool {
	if rule := w.ruleOf(param); rule != nil {
		return rule.Optional
	}
	params := w.whole.Describe().Params
	if w.isItemParam(param) {
		params = params[slices.IndexFunc(params, func(p Param) bool { return p.Name == w.step.list() })].Items
		param = strings.TrimPrefix(param, itemPrefix)
	}
	return slices.ContainsFunc(params, func(p Param) bool { return p.Name == param && p.Optional })
}

// readersOf counts the values of the whole mutation that read a parameter of the write.
func (w *Write) readersOf(param string) (n int) {
	var all []map[string]any
	if w.step == nil {
		all = []map[string]any{w.def.Update, w.def.Increment}
	}
	for _, s := range w.whole.steps {
		if !w.isItemParam(param) || s.Each == w.step.Each {
			all = append(all, s.values()...)
		}
	}
	for _, values := range all {
		for _, v := range values {
			if text, _ := v.(string); text == "$"+param {
				n++
			}
		}
	}
	return n
}
