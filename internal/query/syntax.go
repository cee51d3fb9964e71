package query

import (
	"errors"
	"fmt"

	"github.com/tidewire/tidewire/internal/query/syntax"
)

// SyntaxError says where a definition is wrong. It wraps [ErrDefinition].
type SyntaxError struct {
	Part string // where, visible or order
	Pos  int    // byte, from 1
	Text string
}

func (e *SyntaxError) Error() string {
	return fmt.Sprintf("query: %s at %d: %s", e.Part, e.Pos, e.Text)
}

// Unwrap makes the error one of [ErrDefinition].
func (e *SyntaxError) Unwrap() error { return ErrDefinition }

func catch(err *error) {
	switch e := recover().(type) {
	case nil:
	case *SyntaxError:
		*err = e
	case tableError:
		*err = e
	default:
		panic(e)
	}
}

// inPart turns an error of package syntax into a [SyntaxError] in a part of a definition.
func inPart(part string, err error) error {
	if invalid, ok := errors.AsType[*syntax.Error](err); ok {
		return &SyntaxError{part, invalid.Pos + 1, invalid.Text}
	}
	return err
}

func parseWhere(part, text string) (syntax.Expr, error) {
	e, err := syntax.ParseCondition(text)
	return e, inPart(part, err)
}

func parseOrder(text string) ([]syntax.OrderItem, error) {
	items, err := syntax.ParseOrder(text)
	return items, inPart("order", err)
}

func wordByte(b byte) bool {
	return b|0x20 >= 'a' && b|0x20 <= 'z' || b == '_' || b >= 0x80 || digit(b)
}

func digit(b byte) bool { return b >= '0' && b <= '9' }
