// Package live keeps the results of queries up to date. It reads each result once, matches every
// committed change against all of them, and publishes what changed as versioned frames.
//
// # Promises
//
// An [Entry] is the result of one query with one input. Everyone that asks for this result shares
// the entry. Its window passes through states of the database and never goes back.
//
// Each commit that changes what an entry shows makes exactly one [Frame], so no client sees half of
// a transaction. Only while an entry is read again may several commits become one frame.
//
// A read and the stream of commits meet exactly. The entry collects transactions before its read
// begins, and then applies those that the read's [feed.Fence] does not include.
//
// One transaction may make frames of several entries. These frames carry the number of the
// transaction, and [Options.Settled] says when all of them are out. A client that shows several
// entries can then change them all at once. An entry that is being read, or waits for a read, is
// left out of this: its frame comes later and has no number.
//
// An entry publishes a delete at once, and only if it shows the row. A window with a limit keeps
// some rows behind its end, which replace the rows that leave, in the same frame. When few are
// left, the window is read again in the background. When none are left, the entry waits for that
// read.
//
// The feed may leave out cells of a changed row. The entry then completes the row from the copy
// that it holds, or reads it. An unknown cell never counts as one that does not match.
//
// # Matching
//
// Routed and windowed queries ([query.Class]) are matched in memory. Each table has an index over
// the predicates of its queries. It names the few entries that the old or the new row can concern:
// by equal values, by ranges in a tree, by ranges among equal values, and from a list of the
// entries that every row concerns. Where equal values and a range are the whole predicate
// ([query.Access]), the index decides. Otherwise the predicate is evaluated. A change of columns
// that a query does not read goes no further.
//
// An entry finds the rows that it holds by their key, so the old row only serves to find the entry.
// Where the old row lacks a column of the index ([Stats.PartialRows]), a second index names the
// entries that hold the key. Through it, entries also share equal rows.
//
// A query of the class rerun applies deletes, and updates that cannot move a row, in memory. For
// other changes the database filters and sorts the values of the rows ([feed.Evaluator]), or else
// the result is read again. Either happens at most once in [Options.Debounce].
//
// An entry is read again instead of applying a transaction that has more than 2,048 changes for it
// plus twice its limit, or that the feed could not deliver ([feed.Invalidate]). It keeps its epoch,
// and publishes the difference, if there is one. From such a transaction, the feeds of PostgreSQL
// and SQLite let the engine pick the changes that its entries need, which spares them the read.
//
// An entry of a query with subqueries is read together with the inner rows that it depends on
// ([query.Watch]). They decide about changes of its own table, and a change of them leads to a
// read. Its includes come from a store that all entries share, and a job that needs related rows
// which the store lacks waits for a read of these alone.
//
// Where the input pins every column that a rule reads, the rule is one truth value for each actor.
// Each actor still has an entry, with versions of its own, but it holds only that gate and shows a
// result that all of them share ([Stats.Shared]). The rules of includes are applied to that result
// for each actor, in memory. Entries take inner rows from each other, in place of reading them.
//
// Of most rules, an entry keeps only the inner rows that name its actor. The others are hidden
// includes of the rows that they decide, so their number follows the results and not the tenant.
//
// An entry of a query with group or values adds and removes changed rows from its totals. Where the
// feed sends only the key of an old row, an index of the table that all entries share restores the
// rest, within a memory bound. Loading it takes one snapshot beside those of [Options.Reads], which
// [Stats] does not count. If the rule of totals has proofs, one read finds those of the changed
// rows for all entries of the query.
//
// # Reading
//
// Entries of one query that have to be read at the same time share one snapshot of the database,
// and one statement where the database can ([feed.BatchSnapshot]). Such a group is as large as the
// query reads in about 200 ms, and at most [Options.ReadGroup]. Queries take turns. At most
// [Options.Reads] snapshots are open, and neither rereads nor one query use all of them, so a slow
// query delays no other.
//
// An entry whose caller has timed out keeps its place for [Options.Linger]. An entry that nobody
// holds is not read again: it becomes stale, and [Engine.Acquire] returns it only after a read that
// began after the call.
//
// An entry that changes cause to be read again rests ten times as long as its read takes, at most
// 10 s. If the read may change what the actor is allowed to see, or a [Mark] waits for it, the
// entry rests as long as the read takes, at most 1 s.
//
// Apart from the gates of clients that crowd in, a read never waits for others to join it; entries
// come together while the readers are busy. An entry whose policy hides so many rows that it needs
// more pages reads them alone. When a statement fails, it is tried again with half of its entries,
// until the entry that makes it fail stands alone and the others are served.
//
// An entry over one table refills its spare rows by reading the whole window, which costs at most
// four rows for each row that left. One with subqueries or includes reads only the next few rows.
//
// # Other nodes
//
// Versions and epochs belong to one engine; checksums are the same everywhere. Each engine keeps
// the last changes of every table that it follows, even if the table has no entries. A subscriber
// that comes from another node with rows and their checksum gets what it lacks ([Entry.Delta]): the
// engine undoes changes in the window until the window has that checksum.
//
// # Loss
//
// When the feed begins anew, or a table is altered, all entries concerned are read again, begin a
// new [Entry.Epoch] and publish a snapshot. An entry whose rows and tables turn out to be the same
// keeps its epoch, and publishes nothing. Entries that nobody holds end.
//
// An entry that receives more than [Options.Buffer] transactions during a read drops them and is
// read again. A failed read is tried again, and the window stays as it was. If the first read of an
// entry fails, the entry ends with the error.
//
// # Outages
//
// With [Options.StaleAfter], the engine probes its feed. When nothing confirms it for that long,
// every entry becomes stale ([Entry.Stale]). [Engine.Acquire] then returns an entry only after a
// read, and fails if the database does not answer. Entries in use are read again in rounds, so that
// they follow the database without the feed: each at most twice in StaleAfter, and at most 2,000 of
// them in that time. An entry is current again once the feed has caught up, and the entry shows
// what it has received.
//
// If the engine itself is too slow for its feed ([Stats.Overloaded]), entries are stale but go on
// following the feed. Only those that may have lost access are read, and Acquire waits.
//
// # Catching up
//
// A caller that has written to the database can wait until entries show it, without knowing what
// it was. [Engine.CatchUp] returns when everything that was committed before the call has reached
// the entries, and [Entry.Mark] says at which version an entry has published what has reached it.
// An entry that has to be read for that is waited for. A mark never waits for a change that does
// not come.
//
// # Policies
//
// A predicate over the row and the actor belongs in [query.Definition.Visible]: actors with the
// same attributes then share an entry. A [Policy] in Go makes one entry for each actor. Such an
// entry reads on until the policy has shown it enough rows. It reads at most 10 times
// [Options.MaxRows], and then fails with [ErrRows]. An error of the policy neither hides a row nor
// shows one.
//
// # Order and queues
//
// The feed's goroutine matches each transaction and puts it into the queues of the entries that it
// concerns. Workers apply it. Only one worker at a time has an entry, so the frames of an entry are
// in order, and no entry waits for the read of another. When more than [Options.Pending]
// transactions wait for workers, the feed waits. Everything that grows has a bound in [Options].
//
// Locks are taken in this order: that under which a viewer publishes, that of the outage, that of
// the dependent entries, the engine's, a table's, an entry's, those of the queues. No other lock
// than the first is held during a call of the database, a policy or Publish, with one exception:
// callers of [Entry.Delta] and [Entry.Snapshot] of one entry wait for each other.
//
// # Files
//
// The prefix of a file's name says which part of the engine it belongs to:
//
//   - declare: declarations, their catalogs and their compiled plans.
//   - commit: the way of a transaction from the feed to the queues of the entries.
//   - read: the queue of reads, and how a read joins the feed.
//   - strategy: the kinds of results, and what keeps each up to date.
//   - revoke: taking rows away promptly when access ends.
//   - limit: the bounds on memory and on the number of entries.
//   - outage: what happens while the feed is down, or the engine is too slow for it.
//   - rowcheck: the hidden queries of row guards.
//   - audit: background comparisons with the database.
package live
