package mysql

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	driver "github.com/go-sql-driver/mysql"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// CodeMutations means that the user may not write a table that mutations need.
const CodeMutations Code = "MYSQL_MUTATIONS"

// CheckWrites looks for what prevents mutations from keeping their keys, and from writing to their
// tables. rights are INSERT, UPDATE and DELETE, as far as each table needs them. It changes
// nothing.
func (d *Database) CheckWrites(ctx context.Context, rights map[row.Name][]string) []Finding {
	findings, err := d.checkWrites(ctx, rights)
	if err != nil {
		findings = append(findings, refusal(CodeUnreachable, err.Error(), "check the URL, and that the server is running"))
	}
	return findings
}

func (d *Database) checkWrites(ctx context.Context, rights map[row.Name][]string) (findings []Finding, _ error) {
	_, fix, err := d.locate(ctx, ownKeys)
	if err != nil {
		return nil, err
	}
	if fix != "" {
		cause := d.account(ctx) + " may not create or use " + keyTable + ", in which mutations keep their keys"
		findings = append(findings, refusal(CodeMutations, cause, "run: "+fix+";"))
	}
	byName := func(a, b row.Name) int { return strings.Compare(a.Table, b.Table) }
	for _, name := range slices.SortedFunc(maps.Keys(rights), byName) {
		missing, err := d.lacking(ctx, name.Table, rights[name])
		if err != nil {
			return findings, err
		}
		if len(missing) > 0 {
			cause := fmt.Sprintf("%s may not %s in %s", d.account(ctx), strings.Join(missing, ", "), name.Table)
			findings = append(findings, refusal(CodeMutations, cause, "run: "+d.grantSQL(ctx, missing, name.Table)+";"))
		}
	}
	return findings, nil
}

// CheckSQL prepares a statement of a mutation. If it is wrong, the error wraps [feed.ErrStatement].
// With [Options.Inspect], so it does for a missing privilege. MySQL's parameters have no types.
func (d *Database) CheckSQL(ctx context.Context, sql string) ([]row.Kind, error) {
	err := d.tryToPrepare(ctx, sql)
	_, ofServer := errors.AsType[*driver.MySQLError](err)
	switch {
	case !d.opts.Inspect && (number(err) == errTableDenied || number(err) == errColumnDenied):
		return nil, nil
	case ofServer && !isOutage(err) && !errors.Is(err, errNoConnection):
		return nil, fmt.Errorf("%w: %w", feed.ErrStatement, err)
	}
	return nil, err
}

var errNoConnection = errors.New("mysql: no connection")

// tryToPrepare has the server check a statement and its privileges, without running it.
func (d *Database) tryToPrepare(ctx context.Context, sql string) error {
	text, _ := rewrite(sql, d.config.DBName)
	connected := false
	err := d.borrow(ctx, lanes.Write, func(c *conn) error {
		connected = true
		prepared, err := c.PrepareContext(ctx, text)
		if err != nil {
			return err
		}
		return prepared.Close()
	})
	if err != nil && !connected {
		return fmt.Errorf("%w: %w", errNoConnection, err)
	}
	return err
}

// ownTables are tables that Tidewire keeps in the application's database.
type ownTables struct {
	names  []string
	create []string // the statements that make them unless they exist
}

var ownKeys = ownTables{[]string{keyTable}, []string{createKeys}}

var ownPrivileges = []string{"SELECT", "INSERT", "UPDATE", "DELETE"}

// setUpSQL returns the statements with which an owner lets the user keep some tables.
func (d *Database) setUpSQL(ctx context.Context, own ownTables) string {
	statements := slices.Concat([]string{"USE " + backticked(d.config.DBName)}, own.create)
	for _, table := range own.names {
		statements = append(statements, d.grantSQL(ctx, ownPrivileges, table))
	}
	return strings.Join(statements, "; ")
}

func (d *Database) grantSQL(ctx context.Context, privileges []string, table string) string {
	on := backticked(d.config.DBName) + "." + backticked(table)
	return "GRANT " + strings.Join(privileges, ", ") + " ON " + on + " TO " + d.account(ctx)
}

// lacking returns those of some privileges that the user has on no column of a table. It prepares
// statements, because the catalog does not show what roles and wildcards grant.
func (d *Database) lacking(ctx context.Context, table string, privileges []string) (missing []string, _ error) {
	probes := map[string]string{
		"SELECT": "SELECT 1 FROM %s",
		"INSERT": "INSERT INTO %s (_tidewire) VALUES (NULL)",
		"UPDATE": "UPDATE %s SET _tidewire = NULL",
		"DELETE": "DELETE FROM %s",
		"CREATE": "CREATE TABLE IF NOT EXISTS %s (id int)",
	}
	for _, privilege := range privileges {
		if probes[privilege] == "" {
			continue
		}
		err := d.tryToPrepare(ctx, fmt.Sprintf(probes[privilege], sqltext.Quote(table)))
		if number(err) == errTableDenied {
			missing = append(missing, privilege)
		} else if isOutage(err) || errors.Is(err, errNoConnection) || ctx.Err() != nil {
			return nil, err
		}
	}
	return missing, nil
}

// locate reports whether all of some tables exist. fix is empty if the user can use or create them.
func (d *Database) locate(ctx context.Context, own ownTables) (exist bool, fix string, _ error) {
	exist = true
	usable := true
	for _, table := range own.names {
		needed := ownPrivileges
		err := d.tryToPrepare(ctx, "SELECT 1 FROM "+table)
		if err != nil {
			exist = false
			needed = append(slices.Clone(needed), "CREATE")
		}
		missing, err := d.lacking(ctx, table, needed)
		if err != nil {
			return false, "", err
		}
		usable = usable && len(missing) == 0
	}
	if !usable {
		fix = d.setUpSQL(ctx, own)
	}
	return exist, fix, nil
}
