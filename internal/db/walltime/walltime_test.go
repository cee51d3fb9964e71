package walltime_test

import (
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/walltime"
)

func load(t *testing.T, name string) *time.Location {
	t.Helper()
	zone, err := time.LoadLocation(name)
	if err != nil {
		t.Fatal(err)
	}
	return zone
}

func TestInstantOfAWallTime(t *testing.T) {
	t.Parallel()
	const layout = "2006-01-02 15:04:05.999999"
	for _, c := range []struct{ zone, wall, want string }{
		{"Europe/Berlin", "2027-01-15 12:00:00", "2027-01-15 11:00:00"},
		{"Europe/Berlin", "2027-07-15 12:00:00.5", "2027-07-15 10:00:00.5"},
		{"Europe/Berlin", "2027-03-28 01:59:59", "2027-03-28 00:59:59"},
		{"Europe/Berlin", "2027-03-28 02:00:00", "2027-03-28 00:59:59.9964"},
		{"Europe/Berlin", "2027-03-28 02:59:59", "2027-03-28 00:59:59.999999"},
		{"Europe/Berlin", "2027-03-28 03:00:00", "2027-03-28 01:00:00"},
		{"Europe/Berlin", "2027-10-31 02:30:00", "2027-10-31 00:30:00"},
		{"Europe/Berlin", "2027-10-31 03:00:00", "2027-10-31 02:00:00"},
		{"America/New_York", "2027-11-07 01:30:00", "2027-11-07 05:30:00"},
		{"America/New_York", "2090-07-01 08:00:00", "2090-07-01 12:00:00"},
		{"America/New_York", "9999-12-31 23:59:59", "9999-12-31 23:59:59"},
		{"Asia/Tokyo", "1000-01-01 00:00:00", "1000-01-01 00:00:00"},
	} {
		zone := load(t, c.zone)
		wall, _ := time.Parse(layout, c.wall)
		at := walltime.Instant(wall, zone)
		if got := at.UTC().Format(layout); got != c.want {
			t.Errorf("%s in %s is %s in UTC, want %s", c.wall, c.zone, got, c.want)
		}
		if got := walltime.Of(at, zone); !got.Equal(wall) {
			t.Errorf("%s in %s comes back as %v", c.wall, c.zone, got)
		}
	}
}

// The database compares wall times, and memory their instants.
func TestWallTimesAndInstantsCompareAlike(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"Europe/Berlin", "America/Santiago", "Australia/Lord_Howe"} {
		zone := load(t, name)
		change := time.Date(2027, 1, 1, 0, 0, 0, 0, zone)
		for range 2 {
			_, change = change.ZoneBounds()
			for i := -12; i <= 12; i++ {
				wall := walltime.Of(change, zone).Add(time.Duration(i) * 15 * time.Minute)
				for k := -12; k <= 12; k++ {
					at := change.Add(time.Duration(k) * 15 * time.Minute)
					compared := walltime.Of(walltime.ForComparison(at, zone), zone)
					if wall.Compare(compared) != walltime.Instant(wall, zone).Compare(at) {
						t.Errorf("in %s, the wall time %v and %v compare in two ways", name, wall, at)
					}
				}
			}
		}
	}
}
