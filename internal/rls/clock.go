package rls

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

const now = "$now"

func (p *parser) clock() value {
	if !p.Clock {
		fail("a copied rule cannot follow the clock; use row_security: true")
	}
	return value{kind: isClock, sql: now}
}

// The length of a day or a month depends on the time zone of the session, so these are left out.
var (
	timeOfDay    = regexp.MustCompile(`^(\d{1,6}):([0-5]\d):([0-5]\d)$`)
	numberOfUnit = regexp.MustCompile(`^(\d{1,6}) (second|minute|hour)s?$`)
)

// shift adds an interval to the clock, or subtracts it.
func shift(clock value, operator string, interval value) value {
	if clock.sql != now || interval.typ != "interval" || interval.kind != isString {
		fail("arithmetic (%s) is not supported", operator)
	}
	text := strings.ToLower(interval.text)
	if parts := timeOfDay.FindStringSubmatch(text); parts != nil {
		seconds := 0
		for _, part := range parts[1:] {
			n, _ := strconv.Atoi(part) // it consists of digits
			seconds = seconds*60 + n
		}
		text = strconv.Itoa(seconds) + " seconds"
	} else if !numberOfUnit.MatchString(text) {
		fail("the interval %s is not in hours, minutes or seconds", sqltext.Literal(interval.text))
	}
	clock.sql += " " + operator + " interval " + sqltext.Literal(text)
	return clock
}

// compareWithClock translates a comparison of which one side is the clock.
func compareWithClock(a value, operator string, b value) value {
	column := a
	if a.kind == isClock {
		column = b
	}
	if column.kind != isColumn || column.typ != "timestamptz" && column.typ != "timestamp" {
		fail("the clock is compared with %s, which is no timestamp column", column.sql)
	}
	column.operand()
	return nullWith(value{sql: a.sql + " " + operator + " " + b.sql}, column)
}
