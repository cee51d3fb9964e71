package sqlite

import (
	"context"
	"strings"

	"github.com/tidewire/tidewire/internal/db/feed"
)

// FindAnswers returns the stored answers that exist for an actor's keys, without the write lock.
// Answers beyond a total of limit bytes are empty.
func (w writes) FindAnswers(ctx context.Context, _ feed.Database, actor string, keys []string, limit int) (map[string]string, error) {
	args := []any{int64(limit), actor}
	for _, key := range keys {
		args = append(args, key)
	}
	answers := map[string]string{}
	err := w.d.borrow(ctx, func(r *feedReader) error {
		tables, err := r.all(`SELECT 1 FROM sqlite_schema WHERE name = '_tidewire_mutations'`)
		if err != nil || len(tables) == 0 { // The first write creates the table.
			return err
		}
		// The window has only the sizes, so that no answer beyond the limit is loaded.
		found, err := r.all(`SELECT key, iif(total <= ?, (SELECT answer FROM _tidewire_mutations WHERE actor = k.actor AND key = k.key), '')
			FROM (SELECT actor, key, sum(octet_length(answer)) OVER (ORDER BY key) AS total FROM _tidewire_mutations
				WHERE actor = ? AND key IN (NULL`+strings.Repeat(", ?", len(keys))+`)) AS k`, args...)
		for _, one := range found {
			answers[one[0].Text()] = one[1].Text()
		}
		return err
	})
	return answers, err
}
