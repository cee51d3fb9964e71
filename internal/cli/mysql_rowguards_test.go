package cli

import "testing"

// A channel keeps nothing that a later row with the key could get, unless it has a history.
func TestMySQLAsksOnlyAHistoryForKeysThatNeverComeBack(t *testing.T) {
	t.Parallel()
	db := newMySQLApp(t, "CREATE TABLE teams (slug varchar(20) PRIMARY KEY, owner varchar(20))")
	base := "addr: 127.0.0.1:0\ndatabase: " + db.url + `
auth: {jwt: {secret: 0123456789abcdef0123456789abcdef}}
entities: [{name: team, from: teams, visible: owner = $actor.id}]
channels: [{pattern: 'team.{slug}', guard: authenticated, row: {entity: team}`
	if err := refusalOf(t, "serve", "-c", writeConfig(t, base+"}]")); err != nil {
		t.Errorf("without a history: %v", err)
	}
	err := refusalOf(t, "serve", "-c", writeConfig(t, base+", history: {size: 9}}]"))
	wantConfigError(t, err, "channels[0]", "never_reused: true")
}
