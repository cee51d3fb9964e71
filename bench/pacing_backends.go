package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
)

// benchPage is a page of a backend. Its updates take turns, and each makes it show the text $1.
type benchPage struct {
	path    string
	updates []string
}

const (
	renameCard   = "UPDATE card SET title = $1 WHERE id = 1"
	renamePerson = "UPDATE person SET name = $1 WHERE id = 2"
	renameList   = "UPDATE list SET name = $1 WHERE id = 0"
)

var (
	cardList   = &benchPage{"/admin/shop/card/", []string{renameCard}}
	personList = &benchPage{"/admin/shop/person/", []string{renamePerson}}
	boardPage  = &benchPage{"/board?workspace=w0&user=0", []string{renameCard, renamePerson, renameList}}
	cheapPage  = &benchPage{"/page", []string{"UPDATE workspace SET name = $1 WHERE id = 0"}}
	slowReport = &benchPage{"/report", []string{"UPDATE workspace SET name = $1 WHERE id = 1"}}
)

// pacedBackend is an application with one of Tidewire's adapters.
type pacedBackend struct {
	start  func(ctx context.Context, t *trial, databaseURL string) (*syncServer, error)
	tables []string // that its pages read
	live   string   // the header Tidewire-Live of a refresh
	cookie string
}

var (
	quickBackend = nodeBackend("backend.js", kanbanTables)
	largeBackend = nodeBackend("sleeper.js", []string{"workspace"})
)

func nodeBackend(script string, tables []string) pacedBackend {
	start := func(ctx context.Context, t *trial, databaseURL string) (*syncServer, error) {
		return t.startScript(ctx, script, "/ready", record{"database": databaseURL})
	}
	return pacedBackend{start: start, tables: tables, live: "1"}
}

// prepareSlowBackend adds Django's tables and a session to a database, and returns the backend of
// endpoints/shop.py under gunicorn.
func prepareSlowBackend(ctx context.Context, templateURL string) (pacedBackend, error) {
	install := exec.CommandContext(ctx, "../scripts/install-conda", "python")
	install.Stderr = os.Stderr
	folder, err := install.Output()
	if err != nil {
		return pacedBackend{}, fmt.Errorf("install Python: %w", err)
	}
	python := func(ctx context.Context, checkout, databaseURL string, args ...string) *exec.Cmd {
		cmd := exec.CommandContext(ctx, strings.TrimSpace(string(folder))+"/python", args...)
		cmd.Env = append(os.Environ(), "PYTHONPATH=endpoints:"+filepath.Join(checkout, "python"),
			"PYTHONDONTWRITEBYTECODE=1", "DATABASE_URL="+databaseURL,
			"TIDEWIRE_KEY=bench-backend-key-of-at-least-32-bytes")
		cmd.Stderr = os.Stderr
		return cmd
	}
	cookie, err := python(ctx, "..", templateURL, "-c", "import shop; shop.prepare()").Output()
	if err != nil {
		return pacedBackend{}, fmt.Errorf("prepare Django: %w", err)
	}
	start := func(ctx context.Context, t *trial, databaseURL string) (*syncServer, error) {
		addr, err := freeAddr()
		if err != nil {
			return nil, err
		}
		cmd := python(ctx, t.checkout(), databaseURL, "-m", "gunicorn", "--bind="+addr, "--workers=3",
			"--preload", "--no-control-socket", "--log-level=error", "shop")
		cmd.Env = append(cmd.Env, "TIDEWIRE_URL=http://"+t.server.addr)
		// The workers would outlive their parent, so the whole process group is killed.
		cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
		cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
		if err := cmd.Start(); err != nil {
			return nil, err
		}
		s := &syncServer{addr: addr, pid: cmd.Process.Pid, stop: func() {
			_ = cmd.Cancel()
			_ = cmd.Wait()
		}}
		return s, s.await(ctx, "/admin/login/")
	}
	tables := []string{"card", "person", "auth_user", "django_session"}
	return pacedBackend{start: start, tables: tables, live: "page", cookie: string(cookie)}, nil
}
