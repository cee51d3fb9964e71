package checks

import (
	"fmt"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/storage/postgres"
	"github.com/tidewire/tidewire/stream"
)

// The public packages describe problems with types of their own, which these functions convert.

// ofPostgres converts a finding about the server that a setting names.
func ofPostgres(f postgres.Finding, key string) finding.Finding {
	return finding.Warn(string(f.Code), key, fmt.Sprintf("%s: %s", f.Code, f.Cause), f.Fix)
}

func ofStore(f stream.Finding) finding.Finding {
	converted := finding.Warn("ENGINE_UNFIT", "cluster.engine", "cluster: "+f.What, f.Fix)
	if !f.Later {
		converted.Severity = finding.Critical
	}
	return converted
}

func ofRowSecurity(subject declaration, f live.RowSecurityFinding) finding.Finding {
	return finding.Warn(f.Code, subject.name, fmt.Sprintf("%s: %s", subject, f.Message), f.Fix).About(subject.place)
}
