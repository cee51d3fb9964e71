package postgres

import (
	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
)

// A node finds these interfaces at run time, so only this declaration notices a missing method.
var _ interface {
	sqlinfo.Gated
	sqlinfo.KeylessFollower
	sqlinfo.LockReporter
	sqlinfo.Omitting
	sqlinfo.Sessions
	sqlinfo.Validating
	sqlinfo.Versioned
} = (*Database)(nil)

// Gate returns what bounds the connections by their use, for the metrics of a node.
func (d *Database) Gate() *lanes.Gate { return d.pool.gate }

// IsPooled reports whether the URL leads through a pooler, such as PgBouncer.
func (d *Database) IsPooled() bool { return d.pooled }

// CheckPooler returns the problems with the settings that a pooler's sessions had at the start.
func (d *Database) CheckPooler() []finding.Finding { return d.pooler.findings() }

// IsBadValue reports whether an error is that of a type which has rejected a value.
func (*Database) IsBadValue(err error) bool { return isBadValue(err) }

// IsBadParameter reports whether an error is that of a type which has rejected a parameter.
func (*Database) IsBadParameter(err error) bool { return isBadParameter(err) }
