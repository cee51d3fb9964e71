package admin

import (
	"bytes"
	"net/http"
	"runtime"
	"runtime/pprof"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/base/rejection"
	"github.com/tidewire/tidewire/internal/node/rest"
	"github.com/tidewire/tidewire/wire"
)

// This file does not use net/http/pprof, which would add its routes, without any key, to the
// default mux of every program that imports Tidewire.

const (
	profilePath = "/v1/profiles/{name}"

	defaultProfileSeconds = 30
	maxProfileSeconds     = 300
	// profileWriteTime is the time for sending a CPU profile, after it was recorded.
	profileWriteTime = time.Minute
)

// withKeyFromPassword lets go tool pprof present a key. It cannot set a header, but sends the
// password of a URL by basic authentication.
func withKeyFromPassword(r *http.Request) *http.Request {
	_, password, given := r.BasicAuth()
	if !given || r.Pattern != profilePath {
		return r
	}
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+password)
	return r
}

// serveProfile answers with a profile of this process, in the format of pprof.
func (a *API) serveProfile(w http.ResponseWriter, r *http.Request) {
	var profile bytes.Buffer
	var err error
	switch name := r.PathValue("name"); {
	case !a.Profiling:
		err = &rejection.Advised{
			Err: wire.Errorf(wire.CodeNotFound, "profiles are turned off"),
			Fix: "Set profiling: true, and restart the node.",
		}
	case name == "cpu":
		err = recordCPU(w, r, &profile)
	case name == "mutex":
		err = recordContention(w, r, &profile)
	case name != "heap" && name != "allocs" && name != "goroutine":
		err = wire.Errorf(wire.CodeNotFound, "the profile is %.64q, want cpu, heap, allocs, goroutine or mutex", name)
	case r.URL.Query().Has("seconds"):
		err = wire.Errorf(wire.CodeQueryInvalid, "seconds is only for the cpu and mutex profiles")
	default:
		runtime.GC() // Memory profiles show the state of the last collection.
		err = pprof.Lookup(name).WriteTo(&profile, 0)
	}
	if err != nil {
		a.Problems.Write(w, err)
		return
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	_, _ = profile.WriteTo(w) // The client may have gone.
}

func recordCPU(w http.ResponseWriter, r *http.Request, into *bytes.Buffer) error {
	duration, err := recordingTime(w, r)
	if err != nil {
		return err
	}
	if err := pprof.StartCPUProfile(into); err != nil {
		return errRecording("CPU")
	}
	defer pprof.StopCPUProfile()
	backoff.Sleep(r.Context(), duration)
	return nil
}

// recordingContention is held while the rate of sampling, which the whole process shares, is
// changed.
var recordingContention sync.Mutex

// recordContention samples waits for mutexes, which costs time and so is usually off. The runtime
// adds them to those of earlier recordings.
func recordContention(w http.ResponseWriter, r *http.Request, into *bytes.Buffer) error {
	duration, err := recordingTime(w, r)
	if err != nil {
		return err
	}
	if !recordingContention.TryLock() {
		return errRecording("mutex")
	}
	defer recordingContention.Unlock()
	const oneIn = 10
	usual := runtime.SetMutexProfileFraction(oneIn)
	defer runtime.SetMutexProfileFraction(usual)
	backoff.Sleep(r.Context(), duration)
	return pprof.Lookup("mutex").WriteTo(into, 0)
}

// recordingTime returns the time that the request names, and allows the response to take that long.
func recordingTime(w http.ResponseWriter, r *http.Request) (time.Duration, error) {
	seconds, err := rest.Number(r.URL.Query(), "seconds", defaultProfileSeconds, maxProfileSeconds)
	if err != nil || seconds == 0 {
		return 0, wire.Errorf(wire.CodeQueryInvalid, "seconds is a whole number from 1 to %d", maxProfileSeconds)
	}
	duration := time.Duration(seconds) * time.Second
	// A writer that does not support deadlines has none to extend.
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(duration + profileWriteTime))
	return duration, nil
}

func errRecording(kind string) error {
	return &rejection.Advised{
		Err: wire.Busy(wire.CodeSubscriptionLimit, "another "+kind+" profile is being recorded"),
		Fix: "Try again when it has ended.",
	}
}
