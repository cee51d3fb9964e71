package mysql

import (
	"context"
	"database/sql"
	"encoding/binary"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	driver "github.com/go-sql-driver/mysql"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/walltime"
)

// zones says what the times of a database mean. The adapter's sessions have the zone of the
// application's sessions, so both see the same text for each DATETIME and TIMESTAMP. That text is a
// wall time of the zone in which the application writes, which may be another.
//
// For example, Laravel writes noon in UTC as '12:00' to a server in New York. A TIMESTAMP then
// holds 17:00 in UTC, as the log shows. The session's zone turns that back into '12:00'.
type zones struct {
	// session is the value of time_zone.
	session string
	// written is the zone in which the application writes. It is nil if both zones are UTC.
	written *time.Location
	// unknown names the server's zone if that is not UTC, and no option has told the other.
	unknown string
}

const (
	utcSession     = "+00:00"
	errUnknownZone = 1298
)

// findZones reads [Options.Timestamps], over a connection with the server's default settings.
func findZones(ctx context.Context, config *driver.Config, option string) (zones, error) {
	name, isOfSession := strings.CutPrefix(option, "session ")
	isLocal := strings.EqualFold(name, "local")
	written, err := parseZone(name)
	if err != nil && !isLocal {
		return zones{}, fmt.Errorf("%w: mysql.timestamps is %q; want utc, local, a zone such as "+
			"Europe/Berlin or +02:00, or one of these after the word session", ErrConfig, option)
	}
	connector, err := driver.NewConnector(config)
	if err != nil {
		return zones{}, fmt.Errorf("%w: %w", ErrConfig, err)
	}
	plain := sql.OpenDB(connector)
	defer func() { _ = plain.Close() }()
	plain.SetMaxOpenConns(1)
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	if isOfSession && !isLocal {
		_, err = plain.ExecContext(ctx, "SET time_zone = "+sqltext.Literal(sessionName(written)))
	}
	if number(err) == errUnknownZone {
		return zones{}, fmt.Errorf("%w: mysql.timestamps: the server does not know the zone %s; "+
			"load its time zone tables, or write the offset that the application sets", ErrConfig, name)
	}
	if err != nil {
		return zones{}, connectError(config, err)
	}
	session, location, err := sessionZone(ctx, plain)
	if err != nil {
		return zones{}, connectError(config, err)
	}
	if isLocal {
		written = location
	}
	switch {
	case location == time.UTC && written == time.UTC:
		return zones{session: utcSession}, nil
	case location == time.UTC:
		return zones{session: utcSession, written: written}, nil
	case option == "":
		return zones{session: utcSession, unknown: location.String()}, nil
	}
	return zones{session: session, written: written}, nil
}

var offsetZone = regexp.MustCompile(`^([+-])(\d\d?):([0-5]\d)$`)

// parseZone reads an offset, or a name of the IANA's database. The empty name is UTC.
func parseZone(name string) (*time.Location, error) {
	if slices.Contains([]string{"utc", "etc/utc", utcSession}, strings.ToLower(name)) {
		return time.UTC, nil
	}
	parts := offsetZone.FindStringSubmatch(name)
	if parts == nil {
		return time.LoadLocation(name)
	}
	offset, err := time.ParseDuration(parts[1] + parts[2] + "h" + parts[3] + "m")
	return time.FixedZone(name, int(offset.Seconds())), err
}

// sessionName returns a zone as a value of time_zone. Only an offset needs no time zone tables.
func sessionName(zone *time.Location) string {
	if zone == time.UTC {
		return utcSession
	}
	return zone.String()
}

// sessionZone returns the time_zone of a session, and its rules, which are [time.UTC] if it has
// never had an offset. The server is asked for them, since SYSTEM has only an abbreviation.
func sessionZone(ctx context.Context, db querier) (string, *time.Location, error) {
	rows, err := texts(ctx, db, "SELECT @@time_zone, @@system_time_zone")
	if err != nil {
		return "", nil, err
	}
	session, name := rows[0][0], rows[0][0]
	if session == "SYSTEM" {
		name = rows[0][1]
	}
	if name == "UTC" || offsetZone.MatchString(session) {
		location, err := parseZone(name)
		return session, location, err
	}
	changes, err := texts(ctx, db, offsetChanges)
	if err != nil {
		return "", nil, err
	}
	if len(changes) == 1 && changes[0][1] == "0" {
		return session, time.UTC, nil
	}
	location, err := time.LoadLocationFromTZData(name, zoneFile(changes))
	return session, location, err
}

// offsetChanges selects the session's offset at the Unix time 0, and each later time of a TIMESTAMP
// at which it changes, with the new offset. It halves the range into spans of six days, and then
// goes on halving the spans whose ends differ.
var offsetChanges = func() string {
	offset := func(at string) string {
		return "(timestampdiff(SECOND, '1970-01-01', from_unixtime(" + at + ")) - (" + at + "))"
	}
	differ := offset("since") + " <> " + offset("since + span")
	return `WITH RECURSIVE spans (since, span) AS (
		SELECT CAST(0 AS DECIMAL(12)), CAST(1 << 32 AS DECIMAL(12))
		UNION ALL SELECT since + half * (span DIV 2), span DIV 2
		FROM spans, (SELECT 0 AS half UNION ALL SELECT 1) AS halves
		WHERE span > 1 << 19 OR span > 1 AND ` + differ + `)
	SELECT since + 1, ` + offset("since + 1") + ` FROM spans WHERE span = 1 AND ` + differ + `
	UNION ALL SELECT 0, ` + offset("0") + ` ORDER BY 1`
}()

// zoneFile writes the result of [offsetChanges] in the format of RFC 8536, which is the only way to
// give a [time.Location] rules.
func zoneFile(changes [][]string) []byte {
	var times, indexes, types []byte
	var offsets []int64
	for _, change := range changes {
		at, _ := strconv.ParseInt(change[0], 10, 64) // The statement selects only integers.
		offset, _ := strconv.ParseInt(change[1], 10, 64)
		if !slices.Contains(offsets, offset) {
			offsets = append(offsets, offset)
			types = append(binary.BigEndian.AppendUint32(types, uint32(offset)), 0, 0)
		}
		times = binary.BigEndian.AppendUint64(times, uint64(at))
		indexes = append(indexes, byte(slices.Index(offsets, offset)))
	}
	header := func(counts ...int) []byte {
		h := append([]byte("TZif2"), make([]byte, 27)...)
		for _, count := range counts {
			h = binary.BigEndian.AppendUint32(h, uint32(count))
		}
		return h
	}
	// The block of version 1 is empty, and the only abbreviation is the empty text.
	filled := header(len(changes), len(offsets), 1)
	return slices.Concat(header(0, 0, 0), filled, times, indexes, types, []byte{0})
}

// describe gives a column of times its zone.
func (z zones) describe(c *row.Column) {
	if c.Type.Kind == row.TimestampTZ {
		c.Type.Zone = z.written
		c.UnknownZone = z.unknown
	}
}

// argument returns the argument of a statement in the form for the server.
func (z zones) argument(arg any) any {
	at, isInstant := arg.(time.Time)
	if !isInstant {
		return arg
	}
	if z.written != nil {
		at = walltime.Of(at, z.written)
	}
	return at.UTC().Format("2006-01-02 15:04:05.999999")
}

// requireZone refuses a table whose times could be read in several ways.
func (t *table) requireZone() error {
	for _, c := range t.Columns {
		if c.UnknownZone != "" {
			return unfit("%s.%s holds times, and the server runs in %s, so they could be hours off: "+
				"add mysql: {timestamps: utc} if the application writes UTC, as Laravel, Prisma, Rails and "+
				"Django do by default, or name its zone there; write local for the server's zone, and "+
				"session utc if the application sets time_zone to UTC (in Go: Options.Timestamps)",
				t.Name.Table, c.Name, c.UnknownZone)
		}
	}
	return nil
}
