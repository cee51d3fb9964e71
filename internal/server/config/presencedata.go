package config

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/claims"
)

// PresenceClaims returns the claim path of each field of presence_data. The path of $actor.id is
// "id" alone.
func (c Channel) PresenceClaims() (map[string][]string, error) {
	if len(c.PresenceData) > 0 && !c.Presence {
		return nil, errors.New("presence_data needs presence: true")
	}
	paths := map[string][]string{}
	for _, field := range slices.Sorted(maps.Keys(c.PresenceData)) {
		value := c.PresenceData[field]
		text, ofActor := strings.CutPrefix(value, "$actor.")
		path, length, err := claims.ScanPath(text)
		if !ofActor || err != nil || length < len(text) {
			return nil, fmt.Errorf("presence_data.%s is %q, want $actor.id or a claim such as $actor.name", field, value)
		}
		paths[field] = path
	}
	return paths, nil
}
