package cli

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

func polymorphicSchema(kind string) string {
	return `CREATE TABLE pages (id integer PRIMARY KEY, title text); CREATE TABLE books (id integer PRIMARY KEY, title text);
		CREATE TABLE activities (id integer PRIMARY KEY, subject_type ` + kind + `, subject_id integer);
		INSERT INTO pages VALUES (5, 'a page'); INSERT INTO books VALUES (5, 'a book');
		INSERT INTO activities VALUES (1, 'page', 5), (2, 'book', 5), (3, NULL, 5)`
}

const polymorphicYAML = `
entities:
  - {name: page, from: pages, visible: "TRUE"}
  - {name: book, from: books, visible: "TRUE"}
  - {name: activity, from: activities, visible: "TRUE"}
queries:
  - name: feed
    entity: activity
    order: id
    include:
      page: {one: page, by: {id: subject_id}, where: "parent.subject_type = 'page'"}
      book: {one: book, by: {id: subject_id}, where: "parent.subject_type IN ('book', 'ebook') AND 0 < parent.id"}
    guard: authenticated
`

func followPolymorphicIncludes(t *testing.T, config string, exec func(string)) {
	feed := watch(t, serve(t, config+polymorphicYAML, nil), "feed", "1", nil)
	for _, step := range [][2]string{
		{"DELETE FROM pages WHERE id = 0", "a page,a book"},
		{"UPDATE books SET title = 'a novel'", "a page,a novel"},
		{"UPDATE activities SET subject_type = 'ebook' WHERE id = 1", "a novel,a novel"},
		{"UPDATE activities SET subject_type = 'page' WHERE id > 1", "a novel,a page,a page"},
		{"DELETE FROM pages", "a novel"},
	} {
		exec(step[0])
		testenv.Eventually(t, step[0], func() bool {
			var titles []string
			for _, part := range strings.Split(feed.rows(), `"title":"`)[1:] {
				titles = append(titles, part[:strings.Index(part, `"`)])
			}
			return strings.Join(titles, ",") == step[1]
		})
	}
}

func TestPolymorphicIncludes(t *testing.T) {
	t.Parallel()
	for name, c := range map[string][2]string{
		"SQLite":     {"sqlite", polymorphicSchema("text")},
		"PostgreSQL": {"postgres", polymorphicSchema("varchar(99)")},
		"an enum":    {"postgres", "CREATE TYPE kind AS ENUM ('page', 'book', 'ebook');" + polymorphicSchema("kind")},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newWriteBed(t, c[0], c[1])
			followPolymorphicIncludes(t, b.config, b.sql)
		})
	}
}

func TestMySQLHasPolymorphicIncludes(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"varchar(99)", "enum('page', 'book', 'ebook')"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			db := newMySQLApp(t, polymorphicSchema(kind))
			followPolymorphicIncludes(t, openConfig+"database: "+db.url, db.exec)
		})
	}
}
