package postgres

import (
	"maps"
	"testing"
)

func TestSettingsOfAURL(t *testing.T) {
	got := settingsOf(map[string]string{"TimeZone": "UTC", "options": `endpoint=a-cb -c search_path=a,\ b --lock-timeout=1s -ctimezone=CET`})
	if want := (map[string]string{"timezone": "UTC", "search_path": "a, b", "lock_timeout": "1s"}); !maps.Equal(got, want) {
		t.Errorf("settingsOf = %v, want %v", got, want)
	}
}

func TestOnlyNeonsDirectHostIsNoPooler(t *testing.T) {
	for host, want := range map[string]bool{"ep-a-1.aws.neon.tech": true, "ep-a-1-pooler.aws.neon.tech": false, "db.example.com": false} {
		if got := isDirectProxy(host); got != want {
			t.Errorf("isDirectProxy(%q) = %t", host, got)
		}
	}
}

func TestOnlyHarmlessSettingsOfMostSessionsAreAdopted(t *testing.T) {
	usual := sample{settings: map[setting]evidence{{"search_path", "shop"}: onlySession, {"synchronous_commit", "off"}: newSession}}
	changed := sample{settings: map[setting]evidence{{"search_path", "other"}: onlySession, {"work_mem", "7MB"}: mostSessions}}
	adopted, ignored := commonSettings([]sample{changed, usual, usual}, mostSessions)
	if !maps.Equal(adopted, map[string]string{"search_path": "shop"}) || !maps.Equal(ignored, map[string]string{"synchronous_commit": "off"}) {
		t.Errorf("adopted %v and ignored %v", adopted, ignored)
	}
	if adopted, _ := commonSettings([]sample{changed, usual}, mostSessions); len(adopted) > 0 {
		t.Errorf("adopted %v from half of the sessions", adopted)
	}
}
