package config

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

// A wrong database rejects every declaration. The file is parsed once for all of them.
func TestManyErrorsCostOneParse(t *testing.T) {
	const count = 200
	file := []byte("queries:\n" + strings.Repeat("  - {name: q, from: t}\n", count))
	var all []error
	for i := range count {
		all = append(all, Errorf("queries[%d]: there is no such table", i))
	}
	var located error
	cost := func(errs []error) float64 {
		return testing.AllocsPerRun(1, func() { located = Locate(errors.Join(errs...), file, func(string) string { return "" }, nil) })
	}
	if one, many := cost(all[:1]), cost(all); many > 5*one {
		t.Errorf("%d errors take %.0f allocations, and one takes %.0f", count, many, one)
	}
	if want := fmt.Sprintf("(line %d)", count+1); !strings.HasSuffix(located.Error(), want) {
		t.Errorf("the last error lacks %s", want)
	}
}
