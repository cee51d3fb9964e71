package scaffold

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/sqldialect"
)

// MySQLTimestamps returns the value for mysql.timestamps, with its reason. The value is empty if
// none is needed.
func (p *Plan) MySQLTimestamps() (value, reason string) {
	const other = "name another zone if your application writes its times in that"
	zone := p.UnknownZone()
	switch {
	case p.db == nil || !sqldialect.Of(p.db.Engine).WallTimes:
		return "", ""
	case p.appZone != "":
		return p.appZone, "as APP_TIMEZONE says"
	case zone == "":
		return "", ""
	case slices.Contains([]string{"Laravel", "Prisma", "Drizzle", "Rails", "Django"}, p.Framework):
		return "utc", "the default of " + p.Framework + "; " + other
	}
	return "local", "the server's zone, " + zone + "; " + other
}

func (p *Plan) writeMySQL(w *writer) {
	if value, reason := p.MySQLTimestamps(); value != "" {
		w.line("mysql:\n  timestamps: %s # %s", Literal(value), Printable(reason))
	}
}
