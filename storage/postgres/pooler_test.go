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
