package secrets_test

import (
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/secrets"
)

func TestMarkGoesByNameTypeAndKeys(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		table, column string
		kind          row.Kind
		want          bool
	}{
		{"users", "password_hash", row.Text, true},
		{"users", "resetToken", row.Text, true},
		{"users", "pin", row.Int, true},
		{"api_keys", "value", row.Text, true},
		{"settings", "value", row.Text, false},
		{"users", "passenger", row.Text, false},
		{"users", "has_password", row.Bool, false},
		{"users", "password_changed_at", row.Text, false},
		{"chats", "tokens", row.Int, false},
		{"sessions", "primary_token", row.Text, false},
		{"sessions", "foreign_token", row.Text, false},
	} {
		table := &row.Table{
			Name: row.Name{Table: c.table}, Key: []int{0},
			Columns: []row.Column{{Name: c.column, Type: row.Type{Kind: c.kind}}},
		}
		if c.column != "primary_token" {
			table.Key = nil
		}
		secrets.Mark(table, []string{"foreign_token"})
		if got := table.Columns[0].Secret; got != c.want {
			t.Errorf("%s.%s: Secret = %v, want %v", c.table, c.column, got, c.want)
		}
	}
}
