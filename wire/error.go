package wire

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"time"
)

// Code names a kind of refusal. Codes are stable: clients switch on them.
type Code string

// The codes. What each means and what to do is in the table that [Codes] returns, and in
// docs/reference/errors.md.
const (
	CodeTopicForbidden        Code = "TOPIC_FORBIDDEN"
	CodeGuardFailed           Code = "GUARD_FAILED"
	CodeSubscriptionLimit     Code = "SUBSCRIPTION_LIMIT"
	CodeSubscriptionIDTaken   Code = "SUBSCRIPTION_ID_TAKEN"
	CodeSubscriptionUnknown   Code = "SUBSCRIPTION_UNKNOWN"
	CodePresenceDisabled      Code = "PRESENCE_DISABLED"
	CodePresenceNotJoined     Code = "PRESENCE_NOT_JOINED"
	CodeHistoryDisabled       Code = "HISTORY_DISABLED"
	CodeHistoryGap            Code = "HISTORY_GAP"
	CodeHistoryUnavailable    Code = "HISTORY_UNAVAILABLE"
	CodeQueryUnknown          Code = "LIVE_QUERY_UNKNOWN"
	CodeInputInvalid          Code = "INPUT_INVALID"
	CodeResultTooLarge        Code = "RESULT_TOO_LARGE"
	CodeDatabaseUnavailable   Code = "DATABASE_UNAVAILABLE"
	CodeChannelInvalid        Code = "CHANNEL_INVALID"
	CodeDataInvalid           Code = "DATA_INVALID"
	CodeMessageTooLarge       Code = "MESSAGE_TOO_LARGE"
	CodeFrameRateLimit        Code = "FRAME_RATE_LIMIT"
	CodeTimeout               Code = "TIMEOUT"
	CodeProtocolVersion       Code = "PROTOCOL_VERSION"
	CodeSocketUnauthenticated Code = "SOCKET_UNAUTHENTICATED"
	CodeSocketAuthUnavailable Code = "SOCKET_AUTH_UNAVAILABLE"
	CodeAuthRefreshRefused    Code = "AUTH_REFRESH_REFUSED"
	CodeOriginForbidden       Code = "ORIGIN_FORBIDDEN"
	CodeHandshakeInvalid      Code = "HANDSHAKE_INVALID"
	CodeConnectionLimit       Code = "CONNECTION_LIMIT"
	CodeAcceptBudget          Code = "ACCEPT_BUDGET"
	CodeDraining              Code = "DRAINING"
	CodeAPIKeyRequired        Code = "API_KEY_REQUIRED"
	CodeNotFound              Code = "NOT_FOUND"
	CodeMethodNotAllowed      Code = "METHOD_NOT_ALLOWED"
	CodeBodyInvalid           Code = "BODY_INVALID"
	CodeBodyTooLarge          Code = "BODY_TOO_LARGE"
	CodeQueryInvalid          Code = "QUERY_INVALID"
	CodeConfigInvalid         Code = "CONFIG_INVALID"
	CodeInternal              Code = "INTERNAL"
	CodeHandleUnknown         Code = "HANDLE_UNKNOWN"
	CodeStreamUnknown         Code = "STREAM_UNKNOWN"
	CodeStreamClosed          Code = "STREAM_CLOSED"
	CodeStreamConflict        Code = "STREAM_CONFLICT"
	CodeMutationUnknown       Code = "MUTATION_UNKNOWN"
	CodeMutationRefused       Code = "MUTATION_REFUSED"
	CodeMutationExpired       Code = "MUTATION_EXPIRED"
	CodeWriteForbidden        Code = "WRITE_FORBIDDEN"
	CodeRecordGone            Code = "RECORD_GONE"
	CodeConflict              Code = "CONFLICT"
	CodeKeyReused             Code = "KEY_REUSED"
	CodePublishRefused        Code = "PUBLISH_REFUSED"
	CodeAppUnavailable        Code = "APP_UNAVAILABLE"
	CodeIdentityChanged       Code = "IDENTITY_CHANGED"
	CodeConnectionUnknown     Code = "CONNECTION_UNKNOWN"
)

// CodeInfo describes a code for people.
type CodeInfo struct {
	Code  Code   `json:"code"`
	HTTP  int    `json:"http,omitempty"` // the status where it is answered over HTTP
	Cause string `json:"cause"`
	Fix   string `json:"fix"`
	Retry bool   `json:"retry,omitempty"` // the same request may succeed later
}

var codes = []CodeInfo{
	{CodeTopicForbidden, http.StatusForbidden, "No guard allows this action for this actor.", "Access is denied by default. Declare the channel, object or query with a guard that allows it. For a backend key, check its role.", false},
	{CodeGuardFailed, http.StatusServiceUnavailable, "The guard could not be evaluated.", "Retry after the delay. See the server log for the cause.", true},
	{CodeSubscriptionLimit, http.StatusTooManyRequests, "A limit on subscriptions, waiting requests or channels was reached.", "Close unused subscriptions or raise the server's limit. If the response has a delay, retry after it.", false},
	{CodeSubscriptionIDTaken, http.StatusConflict, "The sid or channel is already subscribed on this connection.", "Use one sid per channel, and unsubscribe before reusing it.", false},
	{CodeSubscriptionUnknown, http.StatusNotFound, "This connection has no subscription with this sid.", "Unsubscribe once, with the sid that was subscribed.", false},
	{CodePresenceDisabled, http.StatusNotFound, "Presence is not enabled on this channel.", "Declare the channel with presence, or subscribe without it.", false},
	{CodePresenceNotJoined, http.StatusConflict, "This session has not joined the channel's presence.", "Subscribe with presence first.", false},
	{CodeHistoryDisabled, http.StatusNotFound, "History is not enabled on this channel.", "Declare the channel with history, or subscribe without ack.", false},
	{CodeHistoryGap, http.StatusGone, "The position was trimmed, expired or lost, or is ahead of the history.", "Reload your state, then continue from the position in the response.", false},
	{CodeHistoryUnavailable, http.StatusServiceUnavailable, "The history store is unavailable.", "Retry after the delay with the same message id. See the server log for the cause.", true},
	{CodeQueryUnknown, http.StatusNotFound, "No live query has this name.", "Declare the query on the server, or correct the name.", false},
	{CodeInputInvalid, http.StatusBadRequest, "The input does not match the declared parameters.", "Correct the parameter named in the error.", false},
	{CodeResultTooLarge, http.StatusRequestEntityTooLarge, "The query result is too large.", "Narrow the condition, add a limit, select fewer columns, or raise the limit that the error names.", false},
	{CodeDatabaseUnavailable, http.StatusServiceUnavailable, "The database is unavailable.", "Retry after the delay. See the server log for the cause.", true},
	{CodeChannelInvalid, http.StatusBadRequest, "The channel name is invalid.", "Use segments of A-Z a-z 0-9 _ - : @ ~ = joined by dots, at most 255 bytes.", false},
	{CodeDataInvalid, http.StatusBadRequest, "A field is missing, malformed, too large or nested too deeply.", "Correct the field named in the error.", false},
	{CodeMessageTooLarge, http.StatusRequestEntityTooLarge, "The message exceeds the connection queue size, or 1 MiB on a channel with history.", "Send less data, or a reference to it.", false},
	{CodeFrameRateLimit, http.StatusTooManyRequests, "The client exceeded its rate limit.", "Retry after retryAfterMs, and stay within limits.framesPerSecond from the welcome frame.", true},
	{CodeTimeout, http.StatusGatewayTimeout, "The request timed out.", "Retry. If it recurs, check for slow guards, authentication or database queries.", true},
	{CodeProtocolVersion, http.StatusBadRequest, "The protocol version, subprotocol or frame type is not supported.", "Use a client for the server's protocol version, and send hello first.", false},
	{CodeSocketUnauthenticated, http.StatusUnauthorized, "The token is missing, invalid or expired.", "Connect with a valid token, as Authorization: Bearer TOKEN or as the subprotocol tidewire.token.TOKEN.", false},
	{CodeSocketAuthUnavailable, http.StatusServiceUnavailable, "Authentication is temporarily unavailable.", "Retry after the delay with the same token.", true},
	{CodeAuthRefreshRefused, 0, "The new token is invalid or for another actor, or the server does not support token refresh.", "Send a valid token for the same actor, or reconnect.", false},
	{CodeOriginForbidden, http.StatusForbidden, "This origin is not allowed.", "Add the origin to the server's allowed origins.", false},
	{CodeHandshakeInvalid, http.StatusBadRequest, "The request is not a valid WebSocket upgrade.", "Use a WebSocket client (RFC 6455) over HTTP/1.1.", false},
	{CodeConnectionLimit, http.StatusServiceUnavailable, "The node has reached its connection limit.", "Retry after the delay, on another node if possible.", true},
	{CodeAcceptBudget, http.StatusServiceUnavailable, "The rate limit for new connections or invalid credentials was exceeded.", "Retry after the delay, which already includes jitter.", true},
	{CodeDraining, http.StatusServiceUnavailable, "The node is shutting down or not ready, or a reload has changed the channel.", "Retry after the delay, on another node if possible.", true},
	{CodeAPIKeyRequired, http.StatusUnauthorized, "The API key is missing or invalid.", "Send Authorization: Bearer KEY with one of the server's backend keys.", false},
	{CodeNotFound, http.StatusNotFound, "The path does not exist.", "See docs/openapi.yaml for the paths.", false},
	{CodeMethodNotAllowed, http.StatusMethodNotAllowed, "The path does not support this method.", "Use a method from the Allow header.", false},
	{CodeBodyInvalid, http.StatusBadRequest, "The request body is invalid.", "Correct the field named in the error. See docs/openapi.yaml.", false},
	{CodeBodyTooLarge, http.StatusRequestEntityTooLarge, "The body is too large, or has too many messages.", "Send smaller batches.", false},
	{CodeQueryInvalid, http.StatusBadRequest, "A URL parameter is unknown or malformed.", "Correct the parameter named in the error. See docs/openapi.yaml.", false},
	{CodeConfigInvalid, http.StatusUnprocessableEntity, "The configuration is invalid.", "Correct the key named in the error. tidewire serve --print-config shows the effective configuration.", false},
	{CodeInternal, http.StatusInternalServerError, "Internal server error.", "See the server log for the cause, and report it with the time.", true},
	{CodeConnectionUnknown, http.StatusGone, "The HTTP connection has ended, or its node cannot be reached.", "Open a new connection. If it recurs, check that proxies forward the Tidewire-Connection header and that nodes reach each other.", false},
	{CodeHandleUnknown, http.StatusNotFound, "The object subscription has ended, expired or belongs to another caller.", "Subscribe again. Use the object's log for messages that must not be missed.", false},
	{CodeStreamUnknown, http.StatusNotFound, "The durable stream was never created, has expired or was deleted.", "Create it before you share its name. Keep finished replies in a table.", false},
	{CodeStreamClosed, http.StatusConflict, "The durable stream is closed.", "Stop writing. Stream-Closed-By says who closed it.", false},
	{CodeStreamConflict, http.StatusConflict, "The request contradicts the stream's settings or its sequence numbers.", "Use a new name for each stream, and send a producer's appends in order.", false},
	{CodeMutationUnknown, http.StatusNotFound, "No mutation has this name.", "Declare the mutation on the server, or correct the name. During a rolling deploy, retry.", false},
	{CodeMutationRefused, http.StatusForbidden, "The application rejected the mutation; see reason.", "Change the input or discard the mutation. Nothing was written.", false},
	{CodeMutationExpired, http.StatusGone, "The idempotency key has expired. The mutation may have been applied.", "Check whether it was applied. If not, send it with a new key.", false},
	{CodeWriteForbidden, http.StatusForbidden, "The actor may not make this change to the row.", "Check the entity's visible and write rules, or its insert, update or delete rule. They apply before and after the change.", false},
	{CodeRecordGone, http.StatusGone, "The row does not exist or is not visible to the actor.", "Do not retry. Treat a delete as successful.", false},
	{CodeConflict, http.StatusConflict, "The same columns were changed concurrently. The response has the current row.", "Merge the changes and send a new mutation.", false},
	{CodeKeyReused, http.StatusUnprocessableEntity, "The idempotency key was used for a different mutation.", "Use a unique key per mutation, and the same input when retrying.", false},
	{CodeIdentityChanged, http.StatusConflict, "The write was made with other claims than the token has.", "Send it with a token for the tenant that it was made for, or discard it.", false},
	{CodePublishRefused, http.StatusUnprocessableEntity, "The application rejected the message.", "See reason and cause, which the application sets.", false},
	{CodeAppUnavailable, http.StatusBadGateway, "The application backend is unavailable or sent an invalid response.", "Retry after the delay. See the server log for the cause.", true},
}

// Codes returns all codes.
func Codes() []CodeInfo { return append([]CodeInfo(nil), codes...) }

// Info returns the description of a code.
func (c Code) Info() CodeInfo {
	for _, info := range codes {
		if info.Code == c {
			return info
		}
	}
	return CodeInfo{Code: c}
}

// Error is a failure that a client may see.
type Error struct {
	Code    Code
	Message string        // the cause, for people; never parsed
	Retry   time.Duration // how long to wait; zero means that repeating does not help
	Err     error         // the underlying error: logged, never sent
	Reason  string        // the application's own code for a rejection
}

func (e *Error) Error() string {
	s := string(e.Code) + ": " + e.Message
	if e.Err != nil {
		s += ": " + e.Err.Error()
	}
	return s
}

func (e *Error) Unwrap() error { return e.Err }

// Is matches errors of the same code.
func (e *Error) Is(target error) bool {
	t, ok := target.(*Error)
	return ok && t.Code == e.Code && t.Message == ""
}

// RetryLater is the delay that clients are told if no better one is known.
const RetryLater = time.Second

// Spread returns a random delay around d, so that clients that are refused together do not come
// back together.
func Spread(d time.Duration) time.Duration { return d/2 + rand.N(d) }

// Busy makes an Error for what may be possible in a few seconds.
func Busy(code Code, message string) *Error {
	return &Error{Code: code, Message: message, Retry: Spread(5 * time.Second)}
}

// Draining is the answer of a node that is going away.
func Draining() *Error {
	return &Error{Code: CodeDraining, Message: "the node is shutting down", Retry: Spread(RetryLater)}
}

// Errorf makes an Error with a cause.
func Errorf(code Code, format string, args ...any) *Error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

// AsError returns err as an [*Error]. Any other error becomes INTERNAL, and its text is hidden from
// clients.
func AsError(err error) *Error {
	var e *Error
	if errors.As(err, &e) {
		return e
	}
	return &Error{Code: CodeInternal, Message: "internal server error", Err: err}
}
