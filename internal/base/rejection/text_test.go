package rejection_test

import (
	"fmt"
	"testing"

	"github.com/tidewire/tidewire/internal/base/rejection"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

func TestInputTextNamesNoPackage(t *testing.T) {
	t.Parallel()
	for want, err := range map[string]error{
		`query "ticket": parameter id: not a value of the type uuid`: fmt.Errorf(`%w: query "ticket": parameter id: %w uuid`, query.ErrInput, row.ErrSyntax),
		"parameter id: not comparable here":                          fmt.Errorf("parameter id: %w", row.ErrNotComparable),
		"parameter row: int is expected":                             fmt.Errorf("%w: parameter row: int is expected", query.ErrInput),
	} {
		if got := rejection.InputText(err); got != want {
			t.Errorf("InputText(%q) = %q, want %q", err, got, want)
		}
	}
}
