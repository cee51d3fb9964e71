package keyreuse

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/node/rowguard"
)

// Marks let a device tell a row from an earlier one with its key, also if no node has seen the
// deletion. Each has the form "source:hash", and only those with one source can be compared. The
// actor's queries may hide the columns, so the hash is keyed with a secret, and differs from row to
// row. Columns that the entity itself hides are left out.
type Marks struct {
	// Created stands for the row's time of creation.
	Created string `json:"created,omitempty"`
	// Audience stands for the columns that the rule reads. It is empty if the time of creation
	// identifies the row, which then keeps its marks when it moves.
	Audience string `json:"audience,omitempty"`
	// Pattern stands for the document's pattern, since an edit of it gives the others a new source.
	Pattern string `json:"pattern,omitempty"`
}

// Marks reads the row of a hold. It asks for the secret only if the row has marks.
func (l *Ledger) Marks(ctx context.Context, h *rowguard.Hold, getSecret func(context.Context) (string, error)) (Marks, error) {
	rule := h.Rule()
	audience, err := l.audienceOf(ctx, rule.Entity)
	if err != nil {
		return Marks{}, l.guards.ClientError(rule, err)
	}
	table, found, err := l.opts.Engine.ReadShown(ctx, rule.Entity, h.Key(), h.Attributes(), func(column string) bool {
		return isCreationColumn(column) || slices.Contains(audience.Columns, column)
	})
	if err != nil {
		return Marks{}, l.guards.ClientError(rule, err)
	}
	if found == nil {
		return Marks{}, nil
	}
	secret, err := getSecret(ctx)
	if err != nil {
		return Marks{}, err
	}
	return marker{secret, idOf(rule, audience, h.Key())}.marksOf(table, found, audience.Columns), nil
}

// marker makes the marks of one row.
type marker struct {
	secret string
	id     rowID
}

func (k marker) hash(value any) string {
	mac := hmac.New(sha256.New, []byte(k.secret))
	mac.Write(fmt.Appendf(nil, "%q %q %v", k.id.scope, k.id.key, value))
	return digest(mac.Sum(nil))
}

// mark keys the source too, so that marks from different secrets are never compared.
func (k marker) mark(source, value any) string { return k.hash(source) + ":" + k.hash(value) }

func (k marker) marksOf(table *row.Table, r row.Row, ruleColumns []string) (m Marks) {
	m.Pattern = marker{k.secret, rowID{key: k.id.key}}.mark("pattern", k.id.scope)
	created := creationOf(table, r)
	if created != (creation{}) {
		m.Created = k.mark(created.Column, created.Millis)
	}
	if created.Millis%midnightStep.Milliseconds() != 0 {
		return m
	}
	all := digestsOf(table, r)
	var values []string
	for _, column := range ruleColumns {
		values = append(values, all[column])
	}
	if values != nil {
		m.Audience = k.mark(ruleColumns, values)
	}
	return m
}
