package endpoints

import (
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/tidewire/tidewire/internal/base/activity"
)

const (
	// routeHeader has a framework's route template, or else the path of the URL.
	routeHeader = "Tidewire-Route"
	// templateHeader says that the route is a template, and so has no values.
	templateHeader = "Tidewire-Template"
	// unnamedRoute stands for all requests of the backends that do not send that header.
	unnamedRoute   = "(no route)"
	maxHeaderBytes = 4000 // The rest is ignored.
)

var (
	// placeholder matches the parameters of templates, such as :id, {team}, [...slug] and *.
	placeholder = regexp.MustCompile(`^[:{\[<$*][\w.:?*{}\[\]>-]*$`)
	// plainName matches names such as v1, 2fa, task-list and board.byId.
	plainName = regexp.MustCompile(`^(\d?\pL[\pL\d]*|[_.-])*$`)
	// longWord matches more letters and digits in a row than a name has without a capital.
	longWord = regexp.MustCompile(`[a-z\d]{21}`)
)

// templateName returns the template of a header as the framework has written it, on one line.
func templateName(header string) string {
	return activity.Clip(strings.Join(strings.Fields(unescaped(header)), " "))
}

// routeName returns the route of a header without values, so that /teams/7/tasks becomes
// /teams/:id/tasks. values has the text of the request's parameters, in lower case.
//
// A segment may list the procedures of a batch. They are sorted, so that /trpc/b.get,a.list and
// /trpc/a.list,b.get are one route.
func routeName(header string, values map[string]bool) string {
	if header == "" {
		return unnamedRoute
	}
	segments := strings.Split(unescaped(header[:min(len(header), maxHeaderBytes)]), "/")
	for i, segment := range segments {
		parts := strings.Split(unescaped(segment), ",")
		for j, part := range parts {
			if part != "" && (values[strings.ToLower(part)] || looksLikeValue(part)) {
				parts[j] = ":id"
			}
		}
		slices.Sort(parts)
		segments[i] = strings.Join(slices.Compact(parts), ",")
	}
	return activity.Clip(strings.Join(segments, "/"))
}

func unescaped(text string) string {
	if plain, err := url.PathUnescape(text); err == nil {
		return plain
	}
	return text
}

// looksLikeValue recognizes numbers, addresses, UUIDs and random tokens.
func looksLikeValue(part string) bool {
	digits, capitals := 0, 0
	for _, r := range part {
		if unicode.IsDigit(r) {
			digits++
		} else if unicode.IsUpper(r) {
			capitals++
		}
	}
	isRandom := digits > 2 || len(part) >= 12 && 3*capitals > len(part) || longWord.MatchString(part)
	return isRandom || !plainName.MatchString(part) && !placeholder.MatchString(part)
}
