package documents

import (
	"fmt"
	"strconv"
	"strings"
)

// editorVersionKey names the version of a client's editor, as a parameter of the socket's URL or
// behind a semicolon in the session id of one address.
const editorVersionKey = "editor_version"

// outdatedError keeps a document from an editor that would delete the content which it does not
// know. It is no denial, so the client keeps its copy.
type outdatedError struct{ least int }

func (e *outdatedError) Error() string {
	return fmt.Sprintf("the document needs editor version %d; reload the page", e.least)
}

// editorVersion is zero unless the client has named a valid one.
func (m *member) editorVersion() int {
	_, text, named := strings.Cut(m.address, ";"+editorVersionKey+"=")
	if !named {
		text = m.socket.editorVersion
	}
	version, err := strconv.ParseUint(text, 10, 31)
	if err != nil {
		return 0
	}
	return int(version)
}

func minEditorVersion(aliases []alias) (least int) {
	for _, a := range aliases {
		least = max(least, a.decl.MinEditorVersion)
	}
	return least
}

func (m *member) checkEditor(aliases []alias) error {
	if least := minEditorVersion(aliases); m.editorVersion() < least {
		return &outdatedError{least}
	}
	return nil
}

// refuseOutdated uses the code of an unreadable document, because after it every version of
// tidewire/yjs keeps its edits, locks the editor and shows the reason.
func (k *socket) refuseOutdated(address string, e *outdatedError) {
	switch {
	case k.takesNotices:
		k.notify(address, notice{Type: noticeClosed, Code: closeUnreadable, Reason: e.Error(), MinEditorVersion: e.least})
	case k.isHocuspocus():
		k.send(address, authMessage(authDenied, e.Error()))
	default:
		k.closeRefused(address, closeUnreadable, e.Error())
	}
}
