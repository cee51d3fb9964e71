package server

import "testing"

func TestOnlyAChangedPasswordIsTakenFromAnotherURL(t *testing.T) {
	for _, c := range []struct {
		url, next string
		taken     bool
	}{
		{"postgres://u:a@h:1/d", "postgres://u:b%2F:@@h:1/d", true},
		{"postgres://u@h:1/d", "postgres://u:b@h:1/d", true},
		{"postgres://h/d?password=a&user=u", "postgres://h/d?password=b&user=u", true},
		{"host=h password=a user=u", `host=h password='b \' c' user=u`, true},
		{"postgres://u:a@h/d", "postgres://v:b@h/d", false},
		{"postgres://u:a@h:1/d", "postgres://u:b@h:2/d", false},
		{"postgres://h/d?password=a&user=u", "postgres://h/d?password=b&user=v", false},
		{"password=a host=h", "password=b host=i", false},
		{"redis://u:a@h", "redis://u:b@h", false},
	} {
		if got := withPasswordOf(c.url, c.next); (got == c.next) != c.taken {
			t.Errorf("withPasswordOf(%q, %q) = %q", c.url, c.next, got)
		}
	}
}
