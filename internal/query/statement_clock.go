package query

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// assumedEvery is the interval of a query that reads $now or a relative time, but declares none.
const assumedEvery = time.Minute

// noteClockLiteral records the first relative time literal of the whole query, includes too.
func (s *statement) noteClockLiteral() {
	whole := cmp.Or(s.root, s.q)
	if whole.ClockLiteral == "" {
		whole.ClockLiteral = s.clockLiteral()
	}
}

// relativeTime matches the words that PostgreSQL reads as a time when it parses a literal.
var relativeTime = regexp.MustCompile(`(?i)\b(now|today|tomorrow|yesterday)\b`)

// clockLiteral returns a literal such as 'today' that PostgreSQL reads as a time, or "". The
// analysis cannot show it, because it is a constant by then. So the database is asked twice more:
// a literal is a time if a date may take the word's place, and another word may not.
func (s *statement) clockLiteral() string {
	if s.q.dialect().DynamicTypes {
		return ""
	}
	for i, t := range s.text {
		if t.Kind != sqltext.String || !relativeTime.MatchString(t.Raw) {
			continue
		}
		accepts := func(replace func(word string) string) bool {
			text := slices.Clone(s.text)
			text[i].Raw = relativeTime.ReplaceAllStringFunc(t.Raw, replace)
			_, err := s.analyze(s.bodyOf(text))
			return err == nil
		}
		if !accepts(func(string) string { return "word" }) && accepts(fixedTime) {
			return t.Raw
		}
	}
	return ""
}

func fixedTime(word string) string {
	if strings.EqualFold(word, "now") {
		return "2001-02-03 04:05:06"
	}
	return "2001-02-03"
}
