package typegen

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"

	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/server"
)

func fingerprintOption(text string) string {
	sum := sha256.Sum256([]byte(text))
	return "fingerprint: " + quoted(hex.EncodeToString(sum[:6]))
}

// withoutOptions returns the model of the server's own types, which no option changes.
func (t *typeModel) withoutOptions() *typeModel {
	plain := *t
	plain.Options = Options{}
	return &plain
}

// forFingerprints returns the model whose types fingerprints are made from. Stored results and
// queued writes have fingerprints in which every integer is a number.
func (t *typeModel) forFingerprints() *typeModel {
	plain := t.withoutOptions()
	plain.wide = nil
	return plain
}

// inputFingerprint returns the option that changes with the inputs that a mutation accepts.
func (t *typeModel) inputFingerprint(m server.DeclaredMutation) string {
	rules := m.InputRules()
	return fingerprintOption(t.forFingerprints().mutationInput(m, rules) + literal(rules))
}

// queryOptions returns the second argument of defineQuery, with its comma.
func (t *typeModel) queryOptions(q *query.Query, c declared.Query) string {
	rows := t.forFingerprints().rowInterface("", c.Entity, q.Table, q.Columns, q.Nested...)
	options := []string{fingerprintOption(rows)}
	if names := reservedInputs(q); names != nil {
		options = append(options, "reserved: "+literal(names))
	}
	shape, hasShape := offlineShape(q, c)
	if t.Local && hasShape {
		options = append(options, "shape: "+literal(shape))
	}
	if t.Local && c.Entity != "" {
		options = append(options, "template: "+literal(templateOf(q, c, hasShape)))
	}
	if t.ORM {
		options = append(options, t.queryNames(q))
	}
	return ", { " + strings.Join(options, ", ") + " }"
}
