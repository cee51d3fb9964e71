// Package query turns a declared query into SQL for its database, a matcher in memory with the same
// semantics, and keys for an index over predicates.
//
// A [Definition] is compiled once ([Compile]). The input of a client is made canonical
// ([Query.Input]), so that inputs with the same meaning share a result. It is then bound to the
// query ([Query.Bind]). The [Bound] gives the SQL ([Bound.SQL]), decides whether a row matches
// ([Bound.Match]), and names the conditions for an index ([Bound.Access]).
//
// # The subset of SQL
//
// The grammar is in docs/reference/query-language.md. Subqueries and rules need [CompileWith].
// Parameters never become SQL text: they are arguments of the statement.
// The text has at most 64 KiB, 64 levels, and 1,024 comparisons and values. Errors name the
// position.
//
// # Semantics
//
// The matcher gives true, false or unknown, exactly as the table's database does. The tests compare
// random predicates over random rows with both databases. Predicates are brought to negation normal
// form, which three-valued logic allows: NOT (a < b) is a >= b, also for NULL.
//
// PostgreSQL: a literal or parameter has the type of the column that it is compared with, like an
// untyped literal in the database. A fraction compared with an integer column is a decimal. A
// number compared with a real column is double precision, but real in a list of several. NaN equals
// itself and is greater than all numbers. Enum labels have the order of their declaration. char(n)
// ignores trailing spaces.
//
// SQLite: values have storage classes, and columns have an affinity, which converts text that is
// compared with a column of numbers. Numbers come before texts, and texts before blobs. LIKE
// ignores the case of ASCII letters (this default of the database must not be changed). It ends
// text at a NUL byte, has no default escape character, and matches no blob. A column of numbers
// that stands alone is true when it is not zero. TRUE and FALSE are 1 and 0.
//
// MySQL: a test of text follows the column's collation, unless it compares a key or a match would
// grant access. For some pairs of texts the matcher then only says "may match": see
// [Bound.Decides].
//
// # What is refused
//
// Compile refuses:
//
//   - unknown columns, and tables without a primary key
//   - literals that are not values of the column's type, and words such as now
//   - timestamps with time zone that are written without a zone, and the reverse
//   - a comparison of a text column with a number
//   - in SQLite: typed literals, ILIKE, and IS [NOT] DISTINCT FROM TRUE, which is another test there
//   - parameters that are declared and not used
//   - a pattern in which a part behind a % has a _ and more than 256 bytes. The time to match any other pattern grows with the text alone.
//
// # Classes
//
// A query that the matcher can decide is [Routed], or [Windowed] if it has a limit. With
// subqueries it is [Dependent], and [Sets] decide it. An expression, or any of the following,
// makes it [Rerun], with the reason in [Query.Reason]. The index keys stay correct, but
// [Bound.Match] then means "may match": conditions that only the database can decide count as true.
//
//   - order or < <= > >= BETWEEN on text under a collation of a locale (equality, IN and LIKE are exact); any comparison under a custom or
//     nondeterministic one. COLLATE "C" (BINARY in SQLite) in the order makes the order exact; ties are always broken by bytes.
//   - ILIKE under any collation but C, as case is the locale's; LIKE on char(n); LIKE in SQLite on a column without TEXT affinity.
//   - comparisons of json, arrays, and types that are not understood (interval, inet, ranges, domains over them); IS NULL is exact.
//   - two columns of which one is converted: float with int or decimal, date with timestamp, timestamps with and without zone, texts
//     under different collations, columns of different affinity in SQLite.
//
// One case may differ from the database: LIKE with a multibyte pattern on text that is not UTF-8,
// which only SQLite can store.
//
// # Index keys
//
// The predicate is expanded to at most 32 conjunctions. Each gives one [Access]: a tuple of up to
// three columns with at most 64 combinations of values (=, IN, IS NULL, boolean columns) and a
// range on one more column (comparisons, longer lists, the prefix of a LIKE), either of them alone,
// or nothing, which means a scan. A row that matches meets at least one of them. If [Access.Whole]
// is set, the reverse holds too: every row that meets the condition matches, and Match need not be
// called.
//
// # Bounds
//
// An input has at most 16 KiB and 64 parameters. A text has at most 4,096 bytes and a list at most
// 64 values; a declaration can raise this to 16 KiB and 1,000 values. A limit is at most 10,000.
//
// All types are immutable after they are made, and may be used concurrently.
package query
