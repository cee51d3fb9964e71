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
		{"users", "password_changed", row.TimestampTZ, false},
		{"users", "token_expiry", row.Date, false},
		{"users", "password_changed", row.Text, true},
		{"users", "is_secret", row.Int, false},
		{"users", "hasPassword", row.Int, false},
		{"users", "hashed_password", row.Text, true},
		{"users", "secretary", row.Text, false},
		{"users", "secretary_password", row.Text, true},
		{"apps", "clientsecret", row.Text, true},
		{"apps", "secretarn", row.Text, true},
		{"users", "secret_santa", row.Text, true},
		{"files", "blur_hash", row.Text, true},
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
