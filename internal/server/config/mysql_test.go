package config

import (
	"strings"
	"testing"
)

func TestSettingsThatMySQLCannotHonor(t *testing.T) {
	t.Parallel()
	getenv := func(name string) string {
		return map[string]string{"DATABASE_URL": "mysql://app@db/shop?schema=x"}[name]
	}
	const entity = "entities: [{name: note, from: notes}]\n"
	for yaml, want := range map[string]string{
		entity: "",
		entity + "cluster: {engine: 'redis://cache'}":                                         "",
		entity + "mysql: {read_connections: 20, transaction_bytes: 1MiB}":                     "",
		entity + "mysql: {write_connections: 0}":                                              "mysql.write_connections is 0",
		entity + "postgres: {read_connections: 20}":                                           "write mysql.read_connections",
		entity + "postgres: {write_connections: 20}":                                          "write mysql.write_connections",
		entity + "postgres: {transaction_bytes: 1MiB}":                                        "write mysql.transaction_bytes",
		entity + "cluster: {engine: database}":                                                "cluster.engine: database needs PostgreSQL",
		entity + "postgres: {connections: 20}":                                                "postgres.connections needs PostgreSQL",
		entity + "postgres: {slot: s}":                                                        "postgres.slot needs PostgreSQL",
		entity + "postgres: {publication: p}":                                                 "postgres.publication needs PostgreSQL",
		entity + "postgres: {replication_url: 'mysql://db/shop'}":                             "postgres.replication_url needs PostgreSQL",
		entity + "postgres: {timestamps: local}":                                              "postgres.timestamps needs PostgreSQL",
		entity + "postgres: {row_security: {role: member}}":                                   "postgres.row_security needs PostgreSQL",
		"entities: [{name: note, from: notes, row_security: true}]":                           `entities[0] "note": row_security needs PostgreSQL`,
		"queries: [{name: q, sql: SELECT 1, row_security: true, guard: public}]":              `queries[0] "q": row_security needs PostgreSQL`,
		"mutations: [{name: m, sql: [DELETE FROM notes], row_security: true, guard: public}]": `mutations[0] "m": row_security needs PostgreSQL`,
	} {
		cfg, err := Decode([]byte(yaml), getenv, nil)
		switch {
		case want == "" && (err != nil || cfg.Entities[0].From != "notes"):
			t.Errorf("%s: got %v, %v", yaml, cfg.Entities, err)
		case want != "" && (err == nil || !strings.Contains(err.Error(), want)):
			t.Errorf("%s: got the error %v, want %s", yaml, err, want)
		}
	}
}
