package scaffold

import (
	"regexp"
	"slices"

	"github.com/tidewire/tidewire/internal/base/snake"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/survey"
)

// These match names in snake_case.
var (
	speakerName  = regexp.MustCompile(`^((author|sender|message)_)?role$|^(author|sender)(_type|_kind)?$`)
	messageTable = regexp.MustCompile(`(^|_)(message|turn)s?(_v\d+)?$`)
	machineLabel = regexp.MustCompile(`^(assistant|system|bot|ai|model|tool)$`)
	humanLabel   = regexp.MustCompile(`^(user|human)$`)
	// replyName matches what a backend records about a generated reply.
	replyName = regexp.MustCompile(`^(status|model(_id)?|cost|(finish|stop)_reason|tool_(calls?|call_id|results?)|(.*_)?usage|.*_tokens|token_count)$`)
)

// speaker is the column that says whether a person or a program wrote a message.
type speaker struct {
	column string
	human  string // the value for a person; empty if none is known
}

// speakerOf returns the zero value unless a table seems to hold a conversation with an assistant.
func speakerOf(t *survey.Table) speaker {
	for _, c := range t.Def.Columns {
		name := snake.Case(c.Name)
		labels := c.Type.Labels
		switch {
		case !speakerName.MatchString(name):
		case slices.ContainsFunc(labels, func(l string) bool { return machineLabel.MatchString(snake.Case(l)) }):
			if i := slices.IndexFunc(labels, func(l string) bool { return humanLabel.MatchString(snake.Case(l)) }); i >= 0 {
				return speaker{c.Name, labels[i]}
			}
			return speaker{column: c.Name}
		case name == "role" && c.Type.Kind == row.Text && messageTable.MatchString(snake.Case(t.Table)):
			return speaker{c.Name, "user"}
		}
	}
	return speaker{}
}

// reserves reports whether only the backend may choose the value of a column.
func (s speaker) reserves(column string) bool {
	return s.column != "" && (column == s.column || replyName.MatchString(snake.Case(column)))
}
