package admin

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/node/documents"
)

func (a *API) listDocuments(r *http.Request) (any, error) {
	limit, err := limitOf(r)
	if err != nil {
		return nil, err
	}
	prefix, after := r.URL.Query().Get("prefix"), r.URL.Query().Get("after")
	open := a.Documents.Open(func(name string) bool { return name > after && strings.HasPrefix(name, prefix) }, limit)
	l := gather(a, r, open)
	l.Items = merge(l.Items, func(d documents.Info) string { return d.Name }, func(into *documents.Info, from documents.Info) {
		into.Bytes = max(into.Bytes, from.Bytes)
		into.Readers += from.Readers
		into.Writers += from.Writers
		into.Actors = slices.Compact(slices.Sorted(slices.Values(slices.Concat(into.Actors, from.Actors))))
	})
	if len(l.Items) >= limit {
		l.Items = l.Items[:limit]
		l.Next = l.Items[limit-1].Name
	}
	return l, nil
}

func (a *API) documentFindings() (found []finding.Finding) {
	for _, f := range a.Documents.Conflicts() {
		f.Message = fmt.Sprintf("Document %s: %s.", f.Subject, f.Message)
		f.Fix = "To separate them, " + f.Fix + "."
		found = append(found, f)
	}
	return found
}
