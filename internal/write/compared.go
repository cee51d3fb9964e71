package write

import (
	"strings"

	"github.com/tidewire/tidewire/wire"
)

// Compared tells clients what a definition compares with "before". It is nil without Conflict.
func (d Definition) Compared() *wire.ComparedWrite {
	if !d.Conflict {
		return nil
	}
	compared := &wire.ComparedWrite{Of: d.Entity, Update: map[string]string{}}
	for column, value := range d.Update {
		text, _ := value.(string)
		if name, isParam := strings.CutPrefix(text, "$"); isParam && isInput(name) {
			compared.Update[column] = text
		}
	}
	return compared
}
