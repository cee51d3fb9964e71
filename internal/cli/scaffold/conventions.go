package scaffold

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/base/snake"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/internal/db/timeformat"
)

// These match names in snake_case.
var (
	createdName   = regexp.MustCompile(`^((created|inserted)(_at|_on)?|date_(created|joined))$`)
	updatedName   = regexp.MustCompile(`^(last_|date_)?(updated|modified)(_at|_on)?$`)
	positionName  = regexp.MustCompile(`^(position|sort_order|sort_key|order)$`)
	ownerName     = regexp.MustCompile(`^(user_id|owner_id|author_id|creator_id|sender_id|(created|owned)_by(_id)?)$`)
	usersTable    = regexp.MustCompile(`(^|_)(user|profile)s?$`)
	privilegeName = regexp.MustCompile(`^(is_)?(admin|super_?(user|admin)|staff|moderator|permissions|(email_)?verified|approved|banned|plan|tier|credits|balance|quota|stripe_.*)$`)
)

var (
	frameworkTable = regexp.MustCompile(`^(_prisma_migrations|__drizzle_migrations|schema_migrations|ar_internal_metadata|active_storage_.*|action_mailbox_.*|solid_(queue|cache|cable)_.*|` +
		`django_.*|auth_(permission|group_permissions|user_groups|user_user_permissions)|alembic_version|flyway_schema_history|goose_db_version|knex_migrations.*)$`)
	supabaseSchema = regexp.MustCompile(`^(auth|storage|_?realtime|vault|extensions|graphql.*|pgsodium.*|supabase_.*|net|cron)$`)
	frameworks     = map[string]string{"_prisma_migrations": "Prisma", "__drizzle_migrations": "Drizzle", "ar_internal_metadata": "Rails", "django_migrations": "Django"}
)

// laravelTables have names that other applications use for their own data.
var laravelTables = []string{"migrations", "cache", "cache_locks", "jobs", "job_batches", "failed_jobs"}

// detectLaravel recognizes Laravel by the columns of its table of migrations, whose name also shows
// the prefix of the others.
func (p *Plan) detectLaravel() {
	for _, m := range p.db.Tables {
		prefix, found := strings.CutSuffix(m.Table, "migrations")
		if !found || m.Def == nil || m.Def.Column("migration") < 0 || m.Def.Column("batch") < 0 {
			continue
		}
		p.Framework = "Laravel"
		for _, t := range p.db.Tables {
			if prefix != "" && strings.HasPrefix(t.Table, prefix) {
				t.Prefix = prefix
			}
		}
	}
}

// bareName returns the name that the application has for a table.
func bareName(t *survey.Table) string { return strings.TrimPrefix(t.Table, t.Prefix) }

// vectorType matches a declared type, which may have a schema, a size and array brackets.
var vectorType = regexp.MustCompile(`(?i)(^|\.)(vector|halfvec|sparsevec|tsvector)($|[(\[])`)

// isVector recognizes embeddings and search vectors, which are large and of no use to a page.
func isVector(t *survey.Table, c row.Column) bool {
	return vectorType.MatchString(t.Columns[c.Name].Type)
}

// now returns the spelling of $now for a column, or "" if it does not hold times. SQLite has no
// time type, so stored values say more than the declaration: Prisma ignores its own default.
func (p *Plan) now(t *survey.Table, c row.Column) string {
	sample := t.Columns[c.Name].Sample
	switch {
	case !sqldialect.Of(p.db.Engine).DynamicTypes:
		if slices.Contains([]row.Kind{row.Timestamp, row.TimestampTZ, row.Date}, c.Type.Kind) {
			return timeformat.Auto
		}
		return ""
	case c.Type.Kind == row.Bool, sample.Kind() == row.Float, sample.Kind() == row.Int && sample.Int() < 1e8:
		return ""
	case sample.Kind() == row.Int && sample.Int() < 1e11:
		return timeformat.Seconds
	case sample.Kind() == row.Int:
		return timeformat.Millis
	case sample.Kind() == row.Text && len(sample.Text()) > 10:
		return map[byte]string{'T': timeformat.ISO, ' ': timeformat.SQL}[sample.Text()[10]]
	case slices.Contains([]string{"Rails", "Django", "Laravel"}, p.Framework) && strings.HasPrefix(strings.ToLower(t.Columns[c.Name].Type), "datetime"):
		return timeformat.SQL
	case p.Framework == "Prisma":
		return timeformat.Millis
	case p.Framework == "Drizzle" && c.Type.Kind == row.Int && c.Default == "":
		return timeformat.Seconds
	}
	return timeformat.Auto
}

// keptByRails recognizes the columns of inheritance, optimistic locking and counter caches.
func (p *Plan) keptByRails(t *survey.Table, column string) bool {
	counted, isCount := strings.CutSuffix(column, "_count")
	return p.Framework == "Rails" &&
		(column == "type" || column == "lock_version" || isCount && p.db.Find(row.Name{Schema: t.Schema, Table: counted}) != nil)
}

var typeLength = regexp.MustCompile(`\((\d+)\)`)

// takesUUID reports whether a key that the application generates can be a UUID.
func takesUUID(t *survey.Table, c row.Column) bool {
	if m := typeLength.FindStringSubmatch(t.Columns[c.Name].Type); m != nil {
		if n, _ := strconv.Atoi(m[1]); n < 36 {
			return false
		}
	}
	isReference := slices.ContainsFunc(t.ForeignKeys, func(k survey.ForeignKey) bool { return slices.Contains(k.Columns, c.Name) })
	return len(t.Def.Key) == 1 && !isReference && (c.Type.Kind == row.UUID || c.Type.Kind == row.Text && slices.Contains([]string{"id", "uuid"}, snake.Case(c.Name)))
}
