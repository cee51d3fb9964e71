// Package finding has the one type that describes a problem to an operator, and its forms for a
// terminal and for the log. Its JSON form is that of /v1/findings.
package finding

import (
	"fmt"
	"log/slog"
	"strings"
	"unicode"
)

// Severity says how urgent a finding is.
type Severity string

// The admin API has only the first two severities.
const (
	// Critical means that something does not work.
	Critical Severity = "critical"
	// Warning is a likely mistake or a risk.
	Warning Severity = "warning"
	// Hint is advice that needs no action now.
	Hint Severity = "hint"
	// Unknown means that a check could not be made.
	Unknown Severity = "unknown"
)

// Finding is a problem that may need an operator.
type Finding struct {
	// Code is stable, and is listed in docs/reference/findings.md.
	Code     string   `json:"code"`
	Severity Severity `json:"severity"`
	// Subject is the name of the declaration, setting, table, claim, connection or node, depending
	// on the code.
	Subject    string `json:"subject"`
	Message    string `json:"message"`
	Fix        string `json:"fix"`
	Actor      string `json:"actor,omitempty"`
	Connection string `json:"connection,omitempty"`

	// Kind says what kind of declaration Subject names, such as entity. It may be empty.
	Kind string `json:"-"`
}

// Warn returns a finding with the severity [Warning].
func Warn(code, subject, message, fix string) Finding {
	return Finding{Code: code, Severity: Warning, Subject: subject, Message: message, Fix: fix}
}

// CodeIncomplete means that something which the server needs could not be checked.
const CodeIncomplete = "CHECK_INCOMPLETE"

// Attempt runs a check, and returns a finding if the check panics. A check only gives advice, so a
// defect in it must not end the program.
func Attempt(subject string, check func()) (unchecked []Finding) {
	defer func() {
		if cause := recover(); cause != nil {
			message := fmt.Sprintf("%s: a check ended with an internal error: %v", subject, cause)
			const fix = "report this defect of Tidewire together with your configuration"
			unchecked = append(unchecked, Warn(CodeIncomplete, subject, message, fix).As(Unknown))
		}
	}()
	check()
	return nil
}

// About returns the finding for a kind of declaration, such as entity.
func (f Finding) About(kind string) Finding {
	f.Kind = kind
	return f
}

// As returns the finding with another severity.
func (f Finding) As(severity Severity) Finding {
	f.Severity = severity
	return f
}

// Text returns the lines that a command prints. A [Script] is printed without any label, so that
// all lines below the message can be copied.
func (f Finding) Text() string {
	text := Line(f.Severity.mark(), f.Message)
	if !strings.HasSuffix(f.Fix, "\n") {
		return text + Line("", "fix: "+f.Fix) + Line("", "code: "+f.Code)
	}
	for line := range strings.Lines(f.Fix) {
		text += Line("", strings.TrimSuffix(line, "\n"))
	}
	return text
}

// Script returns the fix that consists of some lines of SQL.
func Script(lines []string) string { return strings.Join(lines, "\n") + "\n" }

// Line returns one line of a report. Names come from files and databases, so characters that could
// control a terminal become spaces.
func Line(mark, text string) string {
	printable := func(r rune) rune {
		if unicode.IsGraphic(r) {
			return r
		}
		return ' '
	}
	return fmt.Sprintf("%-5s %s\n", mark, strings.Map(printable, text))
}

func (s Severity) mark() string {
	switch s {
	case Critical:
		return "FAIL"
	case Hint:
		return "hint"
	case Unknown:
		return "?"
	default:
		return "warn"
	}
}

// Log writes the finding as a warning. The headline is the same for all findings of a code.
func (f Finding) Log(log *slog.Logger, headline string) {
	log.Warn(headline, "code", f.Code, "subject", f.Subject, "reason", f.Message, "fix", f.Fix)
}
