package write

import "encoding/json"

// keyedList stands for one column of the rows behind a returned list.
type keyedList struct {
	read *tracedRead // All rows of a statement share its reads.
	keys string
}

// listVerdicts says which of the values that come from each list are allowed.
type listVerdicts map[keyedList]map[string]bool

// Each row of a result may take another value from one list, and each value is judged by all the
// list's rows while the write holds its locks. So a list with more than longKeys bytes of keys
// gives at most maxListValues values.
const (
	longKeys      = 4 << 10
	maxListValues = 4
)

// allowsOnce judges equal lists only once.
func (f rowFilter) allowsOnce(r *tracedRead, value json.RawMessage, o tracedObject) bool {
	if !r.IsAggregated() || r.Path != nil {
		return f.allows(*r, value, o)
	}
	list := keyedList{r, string(f.addedKey(*r, packedColumn))}
	if f.lists[list] == nil {
		f.lists[list] = map[string]bool{}
	}
	verdicts := f.lists[list]
	_, isJudged := verdicts[string(value)]
	hasRoom := len(list.keys) <= longKeys || len(verdicts) < maxListValues
	if !isJudged && hasRoom {
		verdicts[string(value)] = f.allows(*r, value, o)
	}
	return verdicts[string(value)]
}
