package cli

import (
	"fmt"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/testenv"
)

const postsYAML = `
entities: [{name: post, from: posts, visible: published <= $now, write: "TRUE"}]
mutations:
  - {name: publish, entity: post, insert: {id: $id, published: $now}, guard: public}
  - {name: add, entity: post, insert: {id: $id}, guard: public}
`

// publishLateInASecond writes when a column of whole seconds would round $now up.
func publishLateInASecond(t *testing.T, config string, mutations ...string) {
	b := &writeBed{t: t, node: serve(t, config+postsYAML, nil)}
	for id, name := range mutations {
		testenv.Eventually(t, "the second half of a second", func() bool { return time.Now().Nanosecond()/1e8 >= 5 })
		wantInText(t, b.write(1, name, fmt.Sprintf(`{"id":%d}`, id)), "200 ")
	}
}

func TestNowIsNotRoundedIntoTheFuture(t *testing.T) {
	t.Parallel()
	b := newWriteBed(t, "postgres", "CREATE TABLE posts (id int PRIMARY KEY, published timestamp(0))")
	publishLateInASecond(t, b.config, "publish", "publish")
}

func TestMySQLDoesNotRoundNowIntoTheFuture(t *testing.T) {
	t.Parallel()
	db := newMySQLApp(t, "CREATE TABLE posts (id int PRIMARY KEY, published datetime DEFAULT CURRENT_TIMESTAMP)")
	publishLateInASecond(t, openConfig+"mysql: {timestamps: Asia/Tokyo}\ndatabase: "+db.url, "publish", "add", "publish")
}
