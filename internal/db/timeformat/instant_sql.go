package timeformat

import (
	"fmt"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
)

// These expressions read the text @ as [textPattern] does. The databases' own parsers will not do:
// they accept words such as "now", and PostgreSQL's fails the statement on a bad value.
const (
	postgresText = `(SELECT (_d - DATE '1970-01-01') * 86400000::float8
		+ coalesce(_m[4]::int * 3600000 + _m[5]::int * 60000, 0)
		+ coalesce(_m[6]::int * 1000, 0) + coalesce(rpad(_m[7], 3, '0')::int, 0)
		- coalesce((_m[8] || '60000')::int * (_m[9]::int * 60 + coalesce(_m[10], _m[11], '0')::int), 0)
		FROM regexp_match((@)::text COLLATE "C", '` + textPattern + `') AS _m,
		LATERAL (SELECT make_date(nullif(_m[1]::int, 0), _m[2]::int, 1) + (_m[3]::int - 1)) AS _day (_d)
		WHERE extract(day FROM _d) = _m[3]::int)`

	sqliteAfterSeconds = `ltrim(substr(@, 17), ':.0123456789')`
	sqliteSeconds      = `substr(@, 17, length(@) - 16 - length(` + sqliteAfterSeconds + `))`
	sqliteZone         = `ltrim(` + sqliteAfterSeconds + `)`
	sqliteText         = `CASE WHEN substr(@, 1, 4) < '0001' OR date(substr(@, 1, 10), '+0 days') IS NOT substr(@, 1, 10) THEN NULL
		WHEN length(@) = 10 THEN unixepoch(@) * 1000
		WHEN substr(@, 11) GLOB '[T ][0-2][0-9]:[0-5][0-9]*' AND substr(@, 12, 2) < '24' THEN unixepoch(substr(@, 1, 16)) * 1000
		+ CASE WHEN _s = '' THEN 0
			WHEN _s GLOB ':[0-5][0-9]' OR _s GLOB ':[0-5][0-9].[0-9]*' AND substr(_s, 5) NOT GLOB '*[:.]*'
			THEN substr(_s, 2, 2) * 1000 + substr(substr(_s, 5) || '000', 1, 3) END
		- CASE WHEN _z = 'Z' OR _z = '' OR _z = 'UTC' THEN 0
			WHEN _z GLOB '[+-][01][0-9]' OR _z GLOB '[+-][01][0-9]:[0-5][0-9]' OR _z || ' ' GLOB '[+-][01][0-9][0-5][0-9] *'
			THEN (substr(_z, 1, 1) || '60000') * (substr(_z, 2, 2) * 60 + substr(replace(_z, ':', ''), 4, 2)) END END`
)

// sqliteFlatText has the seconds and the zone written out. A subquery could not read an aggregate.
var sqliteFlatText = strings.NewReplacer("_s", sqliteSeconds, "_z", sqliteZone).Replace(sqliteText)

// SQL returns the expression for the instant of a column, which it names many times. The
// expression is NULL for a value that is no time, and never fails.
func (r *Reader) SQL(column string) string {
	var sql string
	switch {
	case r.engine == row.SQLite:
		sql = "CASE WHEN typeof(@) IN ('integer', 'real') THEN " + r.numberSQL("CAST(@ AS REAL)") + " WHEN typeof(@) <> 'text' THEN NULL"
		if r.Digits {
			sql += " WHEN @ GLOB '[0-9]*' AND @ NOT GLOB '*[^0-9.]*' THEN " + r.numberSQL("(CAST(@ AS INTEGER) + 0.0)")
		}
		sql += " ELSE " + sqliteFlatText + " END"
	case r.engine == row.MySQL: // The compiler refuses its texts.
		sql = r.numberSQL("(@ + 0e0)")
	case r.Texts:
		sql = postgresText
	default:
		sql = r.numberSQL("@::float8")
	}
	return strings.ReplaceAll(sql, "@", column)
}

func (r *Reader) numberSQL(n string) string {
	var cases strings.Builder
	for i, s := range r.Scales {
		within := "TRUE"
		if i < len(r.Scales)-1 {
			within = fmt.Sprintf("%s < %.0f", n, s.To)
		}
		fmt.Fprintf(&cases, " WHEN %s THEN (%s - %v) * %v", within, n, s.epoch, s.millis)
	}
	return "floor(CASE" + cases.String() + " END + 0.5)"
}
