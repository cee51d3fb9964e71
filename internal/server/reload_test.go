package server

import (
	"log/slog"
	"reflect"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/server/config"
)

// changeEach changes one setting at a time, and calls f with its key.
func changeEach(path string, v reflect.Value, f func(key string)) {
	if v.Kind() == reflect.Struct {
		for i := range v.NumField() {
			changeEach(config.JoinKey(path, v.Type().Field(i).Tag.Get("koanf")), v.Field(i), f)
		}
		return
	}
	defer v.Set(reflect.ValueOf(v.Interface()))
	switch {
	case v.Kind() == reflect.Slice:
		v.Set(reflect.Append(v, reflect.Zero(v.Type().Elem())))
	case v.Kind() == reflect.Map:
		v.Set(reflect.ValueOf(map[string]any{"app.x": "x"}))
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
	case v.Kind() == reflect.Bool:
		v.SetBool(!v.Bool())
	case v.CanInt():
		v.SetInt(v.Int() + 1)
	default:
		v.SetString(v.String() + "x")
	}
	f(path)
}

// Shows F15.
func TestReloadReportsEveryChangedKey(t *testing.T) {
	next := config.Defaults()
	changeEach("", reflect.ValueOf(&next).Elem(), func(key string) {
		var log strings.Builder
		s, err := New(t.Context(), config.Defaults(), nil, &Streams{}, nil, slog.New(slog.NewTextHandler(&log, nil)))
		if err != nil {
			t.Fatal(err)
		}
		s.Loaded, s.Level = config.Defaults(), new(slog.LevelVar)
		if err := s.reload(t.Context(), next, nil); err != nil {
			log.WriteString(strings.Replace(err.Error(), "CONFIG_INVALID: ", "[", 1)) // an empty declaration
		}
		if strings.Count(log.String(), "["+key) != 1 {
			t.Errorf("%s: %s", key, &log)
		}
	})
}
