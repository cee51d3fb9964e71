package admin

import (
	"cmp"
	"net/http"
	"slices"

	"github.com/tidewire/tidewire/internal/node/rest"
	"github.com/tidewire/tidewire/wire"
)

const (
	defaultLimit = 100
	maxLimit     = 1000
)

func limitOf(r *http.Request) (int, error) {
	n, err := rest.Number(r.URL.Query(), "limit", defaultLimit, maxLimit)
	if err != nil || n == 0 {
		return 0, wire.Errorf(wire.CodeQueryInvalid, "limit is a whole number from 1 to %d", maxLimit)
	}
	return int(n), nil
}

// choice reads an optional parameter that has a fixed set of values.
func choice(r *http.Request, name string, values ...string) (string, error) {
	value := r.URL.Query().Get(name)
	if value != "" && !slices.Contains(values, value) {
		return "", wire.Errorf(wire.CodeQueryInvalid, "%s is %q; want one of %q", name, value, values)
	}
	return value, nil
}

// merge sorts items by key and combines those with the same key.
func merge[T any, K cmp.Ordered](items []T, key func(T) K, combine func(into *T, from T)) []T {
	slices.SortStableFunc(items, func(a, b T) int { return cmp.Compare(key(a), key(b)) })
	merged := items[:0]
	for _, item := range items {
		if n := len(merged); n > 0 && key(merged[n-1]) == key(item) {
			combine(&merged[n-1], item)
		} else {
			merged = append(merged, item)
		}
	}
	return merged
}
