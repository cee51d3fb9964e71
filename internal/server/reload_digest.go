package server

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/tidewire/tidewire/internal/server/config"
)

const (
	digestBytes = 6
	// secretBytes is how much of a secret's hash enters the digest. It is so little that one guess
	// in 65,536 fits, so the digest cannot confirm a guess. A changed secret is missed as rarely.
	secretBytes = 2
)

// digestOf identifies the settings that must be the same on all nodes. It leaves out those that
// describe a node, its machine or its way to other servers.
func digestOf(c config.Config) string {
	shared := withDeclarations(config.Config{}, c)
	shared.AllowedOrigins = c.AllowedOrigins
	shared.Auth = c.Auth
	shared.BackendKeys = c.BackendKeys
	shared.Objects = c.Objects
	shared.App = c.App
	shared.Timing = c.Timing
	shared.Postgres.Timestamps = c.Postgres.Timestamps
	shared.MySQL.Timestamps = c.MySQL.Timestamps
	sum := sha256.New()
	writeSetting(sum, "", reflect.ValueOf(shared))
	return hex.EncodeToString(sum.Sum(nil)[:digestBytes])
}

// writeSetting writes a line for each value below a path. Unset fields have none, so a version that
// only adds settings has the same digest.
func writeSetting(w io.Writer, path string, v reflect.Value) {
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			if field := v.Field(i); !field.IsZero() {
				writeSetting(w, path+"."+v.Type().Field(i).Name, field)
			}
		}
	case reflect.Slice:
		_, _ = fmt.Fprintf(w, "%s has %d\n", path, v.Len()) // A hash never fails.
		for i := range v.Len() {
			writeSetting(w, fmt.Sprintf("%s[%d]", path, i), v.Index(i))
		}
	case reflect.Map:
		keys := v.MapKeys()
		slices.SortFunc(keys, func(a, b reflect.Value) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
		_, _ = fmt.Fprintf(w, "%s has %d\n", path, len(keys))
		for _, key := range keys {
			writeSetting(w, fmt.Sprintf("%s[%q]", path, fmt.Sprint(key)), v.MapIndex(key))
		}
	case reflect.Pointer, reflect.Interface:
		if !v.IsNil() {
			writeSetting(w, path+"*", v.Elem())
		}
	default:
		if v.Type() == reflect.TypeFor[config.Secret]() {
			sum := sha256.Sum256([]byte(v.String()))
			_, _ = fmt.Fprintf(w, "%s=%x\n", path, sum[:secretBytes])
			return
		}
		_, _ = fmt.Fprintf(w, "%s=%#v\n", path, v)
	}
}

// digestMetric is tidewire_config_info. Its one series changes in a single step, so that no scrape
// sees two digests or none.
type digestMetric struct{ server *Server }

var digestDesc = prometheus.NewDesc("tidewire_config_info", "1, with the digest of the applied settings that all nodes share.", []string{"digest"}, nil)

func (digestMetric) Describe(descs chan<- *prometheus.Desc) { descs <- digestDesc }

func (m digestMetric) Collect(metrics chan<- prometheus.Metric) {
	metrics <- prometheus.MustNewConstMetric(digestDesc, prometheus.GaugeValue, 1, *m.server.digest.Load())
}

// reportDigest publishes the digest of the settings that are now in force.
func (s *Server) reportDigest(applied config.Config) {
	digest := digestOf(applied)
	s.digest.Store(&digest)
	s.Node.ReportConfigDigest(digest)
}
