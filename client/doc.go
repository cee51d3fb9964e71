// Package client is a Tidewire client for Go programs. It keeps one connection to a server, and
// offers channels with history and presence, live queries, and publications that are answered.
//
//	c, err := client.New(client.Options{URL: "wss://example.com", Token: token})
//	sub, err := c.Subscribe("room.1", client.SubscribeOptions{OnMessage: func(m client.Message) { … }})
//	err = c.Run(ctx)
//
// # Connection
//
// [New] starts nothing. [Client.Run] connects, and connects again whenever the connection is lost,
// until its owner ends its context. When it returns it has stopped all its goroutines. The other
// methods may be called before, during and between connections. The server recognises the session
// of a client that comes back.
//
// # What can happen
//
// A program may run for months. Only the first two rows end Run:
//
//	what happens                       what the client does                  when
//	Run's context ends                 says goodbye; Run returns nil         within 1 s
//	Token returns ErrNoToken           Run returns it                        before a connection
//	the connection is lost             connects again                        backoff
//	there is no server, or it refuses  connects again                        backoff
//	the server refuses the token       connects with another token           at once, then backoff
//	Token fails, or takes 15 s         calls it again                        backoff
//	the grant will expire              sends another token                   after 3/4 of its time
//	the server is silent               connects again                        two heartbeats
//	the machine has slept              connects again if there is no answer  1/3 of a heartbeat, and 2 s
//	the server stops                   awaits answers, connects again        its slot, and up to 2 s
//	a subscription is refused or ends  asks for it again                     server's delay or 5 min; new token
//	messages or rows are missing       asks for them                         at once, and each heartbeat
//	rows or members are missing again  asks for a snapshot                   backoff
//	a message exceeds MaxMessageBytes  goes past it, and tells so            at once
//	the frame rate is exceeded         sends the rest later                  the server's delay
//	a publication gets no answer       Publish returns ErrUncertain          after 10 s
//	a publication loses its connection with history: sends it again          next connection, for 90 s
//
// The backoff is a random time below a bound, which grows from 0.5 s to 30 s with each failure in a
// row, until a connection has lasted 30 s. If the server asks for a delay, of up to 5 min, the
// client waits for as long after the first failure, and after others for the longer of both.
//
// # Writes
//
// [Client.Mutate] asks for a mutation and returns its result. It needs no connection and no Run.
// [Client.Enqueue] puts a write into a file instead ([OpenOutbox]), and returns when it is kept
// there. Run sends what waits, in its order, and each write is done once: also when the program is
// killed, or the server is away for days. A write that is refused is reported and kept, and the
// next one goes on, unless it names that write in [EnqueueOptions].DependsOn.
//
// Outages are retried without limit. A write that fails by itself ends with [CodeMutationStalled]
// after two minutes. A write is bound to its [Author]: with the token of another user or tenant it
// fails with IDENTITY_CHANGED. There is no order between Mutate and the outbox.
//
// # Subscriptions
//
// A [Subscription] follows a channel and a [LiveQuery] follows the rows of a query. Both live the
// same life:
//
//   - asked: the client has asked for the subscription, and waits for the answer.
//   - live: the server sends what is new.
//   - refused: the server has refused the subscription or has ended it. The client will ask again.
//   - closed: the application has called Close.
//
// On each new connection the client asks again for all subscriptions that are not closed, with the
// newest presence data and states. It keeps to the frame rate that the server announces. What the
// application asks for does not wait until the client has repeated all subscriptions and beats.
//
// # Callbacks
//
// Callbacks run one after the other, in the order of the events, on the goroutine that called Run.
// Some callbacks of live queries (see below) run on another goroutine, while Run's waits: those
// that have waited too long for other queries, and the first one of a part of the program that
// joins others.
//
// While a callback runs, the client reads nothing, so messages wait in the server's queue. When
// that is full, the server drops messages and says how many (OnSkipped). On a channel with history
// it sends them later instead. The client goes on sending heartbeats while a callback runs, but the
// server closes a connection that takes no data for 10 s, or answers no ping for a minute.
//
// A callback may call every method except [Client.Publish], which would wait for an answer that
// only the goroutine of the callback can read. With NoWait it may call Publish too, which then
// returns [ErrNotSent] if there is no connection. After Close, at most one callback still runs: the
// one that was about to.
//
// # Channels without history
//
// Messages arrive at most once. What is published while the client is away, or too slow, is lost
// for it. OnSubscribed marks each point from which on everything arrives.
//
// # Channels with history
//
// OnMessage gets each message once, in the order of the channel's log, including those that were
// published while the client was away. A subscription remembers its [Position] and continues from
// there on the next connection. It ignores repeated messages and asks for missing ones.
//
// The server may be unable to send missing messages: they were trimmed, have expired, or the log
// was lost. Or a message is larger than [Options].MaxMessageBytes. Then OnLost is called. If the
// channel's policy allows the server to skip messages, OnSkipped is called for those. No message is
// left out without one of these calls. Skipped messages may still arrive if the connection is lost
// before the next message.
//
// To continue after a restart, a program stores [Subscription.Position] and passes it as
// [SubscribeOptions].Since. A program that handles messages in a transaction can store the Offset
// and Epoch of the [Message] in the same transaction.
//
// On each new connection the callbacks run in this order:
//
//  1. OnLost, if messages are missing that the server cannot send
//  2. OnSubscribed, which says whether everything was recovered
//  3. OnMessage for each missed message, and then for new ones
//
// OnPresence gets the roster, if the subscription asks for one. When messages turn out to be
// missing while the subscription is live, OnSubscribed is not called: OnMessage gets them, or
// OnLost is called.
//
// # Acknowledgements
//
// With [SubscribeOptions].Ack the client tells the server which messages OnMessage has handled. One
// acknowledgement covers all messages up to it. The client sends one after about 100 ms, when 32
// messages wait for it, and on Close. The server sees from this when a handler is slow. It forgets
// acknowledgements when the connection ends.
//
// # Live queries
//
// A [LiveQuery] holds the rows of a query that the server declares, as JSON and in the order of the
// query. OnChange is called after each commit that changes the rows, with all of its changes.
//
// Parts of a program that follow a query with the same input share one subscription.
//
// A commit may change several live queries of a client. Then all of them have the new rows before
// OnChange is called for the first one. To this end they wait for each other, but at most a quarter
// of a second. They do not wait for a query that the server reads again, or for commits that were
// missed while there was no connection.
//
// While there is no connection the rows stay as they were. On the next one the server sends the
// missed commits. If it has not kept them, it sends all rows, and OnChange sees only these.
//
// After each change the client compares a checksum of the rows with the server's. If they differ,
// the client does not show the rows but reads them again, and counts this in [LiveQuery.Drifts].
//
// [Client.Reach] waits until all live queries have everything that was committed before the call.
// So a program that has written to the database, by whatever way, finds its write in the rows.
//
// # Publishing
//
// [Client.Publish] waits for the server's answer. If the connection is lost before the answer, or
// none comes in 10 s, the message may have been published or not: the error is [ErrUncertain]. The
// time in which the client reads a message and runs its callbacks does not count. A message is
// never sent after Publish has returned.
//
// Concurrent calls are pipelined. Their messages to one channel keep the order of the calls through
// rate limits, outages and reconnects. A call that fails does not stop later ones. During an outage
// of the history a call fails with HISTORY_UNAVAILABLE, as do those already sent behind it, except
// for those with RetryUnavailable. A message with NoWait may overtake those of concurrent calls,
// and one whose call ended with an unknown outcome may arrive after later ones.
//
// On a channel with history a lost connection is no error: the client sends the message again, on
// the next connection and with the same id, and the server appends it once. The client does this
// for 90 s after it first sent the message, as long as the context of Publish lasts and the server
// recognises the session. The server remembers ids for two minutes. If the log is lost, so are the
// ids; subscribers then learn from OnLost that the log is a new one.
//
// The client knows that a channel has history from the answer to an earlier publication, or from a
// subscription. It remembers this for 1024 channels.
//
// # Credentials
//
// [Options].Token is called before each connection, and again before the server's grant expires. It
// is never called twice at once. A client with a Token never connects without a credential. It does
// not send a token again that was just refused.
package client
