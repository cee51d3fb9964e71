package mysql_test

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

const pivot = `CREATE TABLE teams (id int PRIMARY KEY);
	CREATE TABLE team_user (team_id int, user_id int, role varchar(9), at datetime,
		FOREIGN KEY (team_id) REFERENCES teams (id) ON DELETE CASCADE);
	INSERT INTO teams VALUES (1), (2), (3);
	INSERT INTO team_user VALUES (1, 1, 'admin', NULL), (2, 2, NULL, '2027-01-05'), (2, 2, NULL, '2027-01-05')`

func TestOnlyEqualRowsInvalidateATableWithoutAKey(t *testing.T) {
	t.Parallel()
	for statement, isInvalid := range map[string]bool{
		"INSERT INTO team_user VALUES (1, 2, NULL, NULL), (1, 1, 'ADMIN', NULL)": false,
		"UPDATE team_user SET role = NULL WHERE team_id = 1":                     false,
		"DELETE FROM team_user WHERE team_id = 1":                                false,
		"DELETE FROM teams WHERE id = 1":                                         false,
		"INSERT INTO team_user VALUES (1, 1, 'admin', NULL)":                     true,
		"INSERT INTO team_user VALUES (3, 3, NULL, NULL), (3, 3, NULL, NULL)":    true,
		"DELETE FROM team_user WHERE team_id = 2 LIMIT 1":                        true,
		"UPDATE team_user SET user_id = 3 WHERE team_id = 2 LIMIT 1":             true,
	} {
		t.Run(statement, func(t *testing.T) {
			t.Parallel()
			db, adapter := newSchema(t, pivot)
			m := newMirror(t, adapter, "team_user")
			run(t, db.SQL, statement)
			if isInvalid {
				m.expect(0, "team_user")
			} else {
				m.expect(0)
			}
		})
	}
}

// The mirror checks that no change inserts a row that it has, or deletes one that it lacks.
func TestRandomChangesOfATableWithoutAKey(t *testing.T) {
	t.Parallel()
	for name, newUser := range map[string]string{"with equal rows": "%d", "without": "%d + 40 * {step}"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db, adapter := newSchema(t, pivot+"; DELETE FROM team_user")
			m := newMirror(t, adapter, "team_user")
			statements := []string{
				"INSERT INTO team_user (team_id, user_id) VALUES (%d, " + newUser + ")",
				"INSERT INTO team_user (team_id, user_id) VALUES (%d, " + newUser + ")",
				"DELETE FROM team_user WHERE team_id = %d AND user_id MOD 40 > %d LIMIT 2",
				"UPDATE team_user SET team_id = %d WHERE user_id MOD 40 > %d LIMIT 1",
				"DELETE FROM teams WHERE id = %[1]d AND %[2]d < 5; INSERT IGNORE INTO teams VALUES (%[1]d)",
			}
			var writers sync.WaitGroup
			var steps atomic.Int64
			for writer := range uint64(3) {
				random := testenv.NewRand(testenv.Seed(t), writer)
				writers.Go(func() {
					for range testenv.Size(100, 5000) {
						sql := fmt.Sprintf(statements[random.IntN(5)], 1+random.IntN(3), random.IntN(40))
						// Deadlocks are part of the load.
						_ = db.Try(strings.Replace(sql, "{step}", fmt.Sprint(steps.Add(1)), 1))
					}
				})
			}
			writers.Wait()
			m.check()
			t.Logf("%d changes, %d invalidations", m.changes, len(m.invalidations))
		})
	}
}
