package scaffold

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/base/snake"
)

// camel returns an identifier of at most 56 bytes, which leaves room for a number.
func camel(name string) string {
	words := strings.Split(cmp.Or(snake.Case(name), "item"), "_")
	for i := 1; i < len(words); i++ {
		words[i] = strings.ToUpper(words[i][:1]) + words[i][1:]
	}
	if name = strings.Join(words, ""); name[0] <= '9' {
		name = "t" + name
	}
	return name[:min(len(name), 56)]
}

// inflect replaces the first matching suffix of a list of "old:new".
func inflect(name, rules string) string {
	for rule := range strings.FieldsSeq(rules) {
		from, to, _ := strings.Cut(rule, ":")
		if stem, ok := strings.CutSuffix(name, from); ok {
			return stem + to
		}
	}
	return name
}

func singular(name string) string {
	return inflect(name, "people:person children:child news:news series:series movies:movie statuses:status "+
		"canvases:canvas canvas:canvas aliases:alias alias:alias atlases:atlas atlas:atlas ies:y sses:ss xes:x ches:ch shes:sh ss:ss us:us is:is s:")
}

func plural(name string) string {
	if singular(name) != name {
		return name
	}
	return inflect(name, "canvas:canvases alias:aliases atlas:atlases person:people child:children data:data ay:ays ey:eys oy:oys y:ies ss:sses us:uses s:s x:xes ch:ches sh:shes :s")
}

// namespace hands out names that differ in more than case.
type namespace map[string]bool

func (n namespace) take(base string) string {
	name := base
	for i := 2; n[strings.ToLower(name)]; i++ {
		name = base + strconv.Itoa(i)
	}
	n[strings.ToLower(name)] = true
	return name
}
