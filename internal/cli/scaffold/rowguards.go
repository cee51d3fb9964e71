package scaffold

import (
	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/wire"
)

// suggestRowGuards writes a channel, as a comment, for each entity that has members.
func (p *Plan) suggestRowGuards(w *writer) {
	first := true
	for _, e := range p.Entities {
		table := e.Table.Def
		if len(p.members[e.Table.Name]) == 0 || len(table.Key) != 1 {
			continue
		}
		key := table.Columns[table.Key[0]].Name
		if !wire.ValidChannel(e.Name) || !wire.ValidChannel(key) {
			continue
		}
		if first {
			w.line("\n# A row guard opens a channel to those who see a row, for presence or typing indicators.\n# Those who may update the row can publish:\n# channels:")
			first = false
		}
		write := survey.Quote(key) + " IN WRITABLE " + survey.Quote(e.Name)
		w.line(`#   - {pattern: "%s.{%s}", guard: *guard, row: {entity: %s, write: %s}, presence: true}`, e.Name, key, scalar(e.Name), scalar(write))
	}
}
