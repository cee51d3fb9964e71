package checks

import (
	"cmp"
	"slices"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/node/verdict"
	"github.com/tidewire/tidewire/internal/query/advise"
)

// worstFirst has the classes of findings. A finding belongs to the first that it fits.
var worstFirst = []func(finding.Finding) bool{
	func(f finding.Finding) bool { return f.Severity == finding.Critical },
	func(f finding.Finding) bool { return verdict.Refuses(f.Code) },
	func(f finding.Finding) bool { return f.Severity == finding.Unknown },
	func(f finding.Finding) bool { return f.Severity == finding.Warning && !isAboutPerformance(f) },
	func(f finding.Finding) bool { return f.Severity == finding.Warning },
	func(f finding.Finding) bool { return !isAboutPerformance(f) },
	isAboutPerformance,
}

// SortWorstFirst sorts items by the classes of their findings, and keeps the order within a class.
func SortWorstFirst[T any](items []T, findingOf func(T) finding.Finding) {
	class := func(item T) int {
		return slices.IndexFunc(worstFirst, func(fits func(finding.Finding) bool) bool { return fits(findingOf(item)) })
	}
	slices.SortStableFunc(items, func(a, b T) int { return cmp.Compare(class(a), class(b)) })
}

func isAboutPerformance(f finding.Finding) bool {
	return slices.Contains([]string{advise.CodeIndex, advise.CodeIdentity, advise.CodeGrowth, codeReread}, f.Code)
}

// IsVerbose reports whether only `tidewire doctor --verbose` prints a finding.
func IsVerbose(f finding.Finding) bool {
	return f.Severity == finding.Hint && isAboutPerformance(f)
}
