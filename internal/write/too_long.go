package write

import (
	"context"
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/tidewire/tidewire/internal/db/sqltx"
)

// For a text that is too long, PostgreSQL names the type but not the column. That is found among
// the columns of this type, by the lengths of their values.

// tooLongError is such an error together with the input of its write.
type tooLongError struct {
	error
	given map[string]json.RawMessage
}

func (e *tooLongError) Unwrap() error { return e.error }

// limitedText matches the type in the error, whatever the language of its message.
var limitedText = regexp.MustCompile(`character(?: varying)?\((\d+)\)`)

// maxTypeLookup bounds the read of the catalog, without which the error only lacks its columns.
const maxTypeLookup = 2 * time.Second

func isTooLong(err error) bool {
	var raised interface{ SQLState() string }
	return errors.As(err, &raised) && raised.SQLState() == "22001"
}

// tooLongColumns is called after the write's transaction has ended.
func (w *Write) tooLongColumns(err error) (columns []string) {
	p, limited := w.plan.Load(), limitedText.FindStringSubmatch(err.Error())
	if p == nil || limited == nil || w.def.SQL != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), maxTypeLookup)
	defer cancel()
	o, readErr := w.currentOrigins(ctx, p)
	if readErr != nil {
		return nil
	}
	candidates := slices.DeleteFunc(slices.Clone(p.sets), func(s set) bool { return o.columns[s.column].Cast != limited[0] })
	var given map[string]json.RawMessage
	if known, ok := errors.AsType[*tooLongError](err); ok {
		given = known.given
	}
	most, _ := strconv.Atoi(limited[1]) // The pattern has matched digits.
	for _, s := range candidates {
		var text string
		unknown := json.Unmarshal(given[s.param], &text) != nil
		exceeds := utf8.RuneCountInString(text) > most || unknown && len(candidates) == 1
		name := p.table.Columns[s.column].Name
		if exceeds && w.mayName(sqltx.Column{Table: p.table.Identity(), Origin: name}) {
			columns = append(columns, name)
		}
	}
	return columns
}
