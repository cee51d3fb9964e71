package dev

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"reflect"
	"strconv"
	"strings"

	"rsc.io/qr"

	"github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/internal/server/console"
)

// Facts are what the start page gets when it opens.
type Facts struct {
	Address  string            `json:"address"`
	Key      string            `json:"key"`
	Token    string            `json:"token"` // of the page
	Command  string            `json:"command"`
	Snippets []console.Snippet `json:"snippets"`
	Phone    *devPhone         `json:"phone,omitempty"` // with --lan
	Program  string            `json:"program"`
	Database bool              `json:"database"` // with --database

	Application *devApplication `json:"application,omitempty"` // of the present configuration
	Endpoints   bool            `json:"endpoints"`             // it has a database and a backend key
}

// defaultPort is where commands and adapters look for Tidewire by themselves.
const defaultPort = 8080

// devPhone is how other devices of the network open the start page.
type devPhone struct {
	Address string `json:"address"` // with the key
	Size    int    `json:"size"`    // of the QR code, in modules
	Path    string `json:"path"`    // in SVG, of its black modules

	code *qr.Code
}

func newDevFacts(d *server.Development, port int, advertised string) Facts {
	f := Facts{Address: fmt.Sprintf("http://localhost:%d", port), Key: d.Key, Token: d.Page, Program: CalledAs()}
	f.Snippets = console.Snippets(f.Address, d.Key)
	f.Command = f.Program + ` pub hello '{"text":"hi"}'`
	if port != defaultPort {
		f.Command += " --url " + f.Address
	}
	if advertised != "" {
		f.Phone = newDevPhone("http://" + net.JoinHostPort(advertised, strconv.Itoa(port)) + "/?key=" + d.Key)
	}
	return f
}

// ownAddress returns the address at which the network reaches this machine, or nil if there is
// none. Nothing is sent: the system only says which address it would send from.
func ownAddress() net.IP {
	conn, err := net.Dial("udp4", "192.0.2.1:9") // an address of nobody
	if err != nil {
		return nil
	}
	defer func() { _ = conn.Close() }()
	return conn.LocalAddr().(*net.UDPAddr).IP
}

func newDevPhone(address string) *devPhone {
	code, err := qr.Encode(address, qr.M)
	if err != nil { // the address is too long for a code
		return &devPhone{Address: address}
	}
	p := &devPhone{Address: address, Size: code.Size, code: code}
	for y := range code.Size {
		for x := range code.Size {
			if code.Black(x, y) {
				p.Path += fmt.Sprintf("M%d %dh1v1h-1z", x, y)
			}
		}
	}
	return p
}

// String is the address with its code for a terminal, which has two modules in each character. They
// are drawn in reverse, since most terminals are dark.
func (p *devPhone) String() string {
	var b strings.Builder
	if p.code != nil {
		const margin = 2
		for y := -margin; y < p.Size+margin; y += 2 {
			b.WriteString("  ")
			for x := -margin; x < p.Size+margin; x++ {
				switch up, down := p.code.Black(x, y), p.code.Black(x, y+1); {
				case up && down:
					b.WriteRune(' ')
				case up:
					b.WriteRune('▄')
				case down:
					b.WriteRune('▀')
				default:
					b.WriteRune('█')
				}
			}
			b.WriteByte('\n')
		}
	}
	return b.String() + "\nOn other devices: " + p.Address + "\n"
}

// CalledAs returns how a person calls this program in another terminal.
func CalledAs() string {
	self, err := os.Executable()
	if err != nil {
		return "tidewire"
	}
	if strings.Contains(self, "node_modules") { // where npx has it, for a while
		return "npx @tidewire/cli"
	}
	one, _ := os.Stat(self)
	if found, err := exec.LookPath("tidewire"); err == nil {
		if other, err := os.Stat(found); err == nil && os.SameFile(one, other) {
			return "tidewire"
		}
	}
	if strings.ContainsAny(self, ` '"`) {
		return strconv.Quote(self)
	}
	return self
}

// devState is what the start page is told when it changes.
type devState struct {
	Published bool         `json:"published"`
	Commanded bool         `json:"commanded"`
	Listened  bool         `json:"listened"`
	Listening int          `json:"listening"` // connections on the channel hello
	Config    *configState `json:"config,omitempty"`
	Server    string       `json:"server"` // changes with each reload
	// Pages counts the subscribers, so a page that reconnects after a gap gets the state again.
	Pages int `json:"pages"`
}

// configState is what became of the configuration file.
type configState struct {
	File    string   `json:"file"`
	Changes []string `json:"changes,omitempty"`
	Error   string   `json:"error,omitempty"`
}

// tell publishes the state if it is another than what was told.
func (d *dev) tell(ctx context.Context, state devState, told []byte) []byte {
	tw := d.now.Load().Node
	state.Published, state.Commanded, state.Listened = d.Published.Load(), d.Commanded.Load(), d.Listened.Load()
	state.Listening, state.Server = tw.Subscribers(server.HelloChannel), d.now.Load().id
	state.Pages = tw.Subscribers(server.StateChannel)
	text, err := json.Marshal(state)
	if err != nil || bytes.Equal(text, told) {
		return told
	}
	if _, err := tw.Publish(ctx, server.StateChannel, json.RawMessage(text), node.PublishOptions{}); err != nil {
		return told
	}
	return text
}

// mostChanges bounds the changes that are listed.
const mostChanges = 20

// changes lists what differs between two values of the configuration, as KEY: OLD → NEW. Secrets
// are not shown.
func changes(path string, a, b reflect.Value) (list []string) {
	switch {
	case a.Kind() == reflect.Struct:
		for i := range a.NumField() {
			list = append(list, changes(config.JoinKey(path, a.Type().Field(i).Tag.Get("koanf")), a.Field(i), b.Field(i))...)
		}
	case a.Kind() == reflect.Slice && a.Type().Elem().Kind() == reflect.Struct:
		none := reflect.Zero(a.Type().Elem())
		at := func(v reflect.Value, i int) reflect.Value {
			if i < v.Len() {
				return v.Index(i)
			}
			return none
		}
		for i := range max(a.Len(), b.Len()) {
			list = append(list, changes(fmt.Sprintf("%s[%d]", path, i), at(a, i), at(b, i))...)
		}
	case !reflect.DeepEqual(a.Interface(), b.Interface()):
		text := func(v reflect.Value) string { return cmp.Or(fmt.Sprint(v.Interface()), "none") }
		list = append(list, path+": "+text(a)+" → "+text(b))
	}
	if len(list) > mostChanges {
		list = append(list[:mostChanges], "and more")
	}
	return list
}
