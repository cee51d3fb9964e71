package doctor

import (
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/doctor/checks"
)

// maxPlaces bounds the further places that are listed for a cause, except in a verbose report.
const maxPlaces = 8

// report is a [checks.Report]. It prints what has passed at once, since a later check may take
// long, and keeps the findings until it can sort them.
type report struct {
	out     io.Writer
	verbose bool
	found   []finding.Finding
	causes  []*cause
	last    *cause // that the previous call has reported, or nil after one that passed
}

// cause stands for the findings that differ only in their declaration.
type cause struct {
	finding.Finding // the first

	problem string   // the message without its place
	places  []string // of all the findings
	details string
}

// placed matches a message that begins with its declaration, such as `query "cards": problem` or
// `CONFIG_INVALID: queries[0] "cards": problem (line 7)`. Only the layout depends on it.
var placed = regexp.MustCompile(`^(?:[A-Z_]+: )?(\S+ "[^"]*")(.*?)( \(line [^()]*\))?$`)

// splitMessage returns an empty place for a message that names none.
func splitMessage(f finding.Finding) (place, problem string) {
	parts := placed.FindStringSubmatch(f.Message)
	if parts == nil {
		return "", f.Message
	}
	return parts[1] + parts[3], parts[2]
}

// sharesFix reports whether one fix can be printed for two findings. A script stays directly below
// its own message.
func sharesFix(a, b finding.Finding) bool {
	return a.Code == b.Code && a.Severity == b.Severity && a.Fix == b.Fix && !strings.HasSuffix(a.Fix, "\n")
}

func (r *report) Found(f finding.Finding) {
	r.found = append(r.found, f)
	place, problem := splitMessage(f)
	i := slices.IndexFunc(r.causes, func(c *cause) bool { return c.problem == problem && sharesFix(c.Finding, f) })
	if i < 0 {
		i = len(r.causes)
		r.causes = append(r.causes, &cause{Finding: f, problem: problem})
	}
	r.last = r.causes[i]
	if !slices.Contains(r.last.places, place) {
		r.last.places = append(r.last.places, place)
	}
}

func (r *report) Passed(text string) {
	r.last = nil
	fmt.Fprint(r.out, finding.Line("ok", text))
}

func (r *report) Detail(text string) {
	if r.last == nil {
		fmt.Fprint(r.out, finding.Line("", text))
	} else {
		r.last.details += finding.Line("", text)
	}
}

// finish prints the causes, the worst first, and their count. Those with one fix stand together
// above it.
func (r *report) finish() {
	checks.SortWorstFirst(r.causes, func(c *cause) finding.Finding { return c.Finding })
	var groups [][]*cause
	counts := map[finding.Severity]int{}
	omitted := 0
	for _, c := range r.causes {
		if !r.verbose && checks.IsVerbose(c.Finding) {
			omitted++
			continue
		}
		counts[c.Severity]++
		if i := slices.IndexFunc(groups, func(g []*cause) bool { return sharesFix(g[0].Finding, c.Finding) }); i >= 0 {
			groups[i] = append(groups[i], c)
		} else {
			groups = append(groups, []*cause{c})
		}
	}
	for _, group := range groups {
		r.print(group)
	}
	fmt.Fprintln(r.out, summary(counts, omitted))
}

func (r *report) print(group []*cause) {
	var message, fix, details string
	for _, c := range group {
		message, fix, _ = strings.Cut(c.Text(), "\n")
		details += c.details
		fmt.Fprintln(r.out, message)
		others := c.places[1:]
		if len(others) > maxPlaces && !r.verbose {
			others = append(slices.Clone(others[:maxPlaces]), fmt.Sprintf("and %d more", len(others)-maxPlaces))
		}
		if len(others) > 0 {
			fmt.Fprint(r.out, finding.Line("", "also: "+strings.Join(others, ", ")))
		}
	}
	fmt.Fprint(r.out, fix, details)
}

func summary(counts map[finding.Severity]int, omitted int) string {
	text := fmt.Sprintf("%s, %s, %s",
		counted(counts[finding.Critical], "failure"), counted(counts[finding.Warning], "warning"), counted(counts[finding.Hint], "hint"))
	if n := counts[finding.Unknown]; n > 0 {
		text += ", " + counted(n, "unfinished check")
	}
	if omitted > 0 {
		text += ". --verbose adds the plans and " + counted(omitted, "more hint")
	}
	return text + "."
}

func counted(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}
