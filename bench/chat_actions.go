package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// recentMessages is how many of a channel's newest messages get reactions.
const recentMessages = 20

// chatAction is one thing that a user of the chat does.
type chatAction struct {
	name    string
	percent int // of the mix
	// possible reports whether a user can do it now. Nil means that all can.
	possible func(d *chatDriver, user int) bool
	do       func(d *chatDriver, ctx context.Context, user int) error
}

var chatActions = []chatAction{
	{"post", 30, nil, (*chatDriver).post},
	{"read", 30, (*chatDriver).hasUnread, (*chatDriver).read},
	{"visit", 25, (*chatDriver).hasOpened, (*chatDriver).visit},
	{"react", 8, nil, (*chatDriver).react},
	{"mention", 4, nil, (*chatDriver).mention},
	{"status", 2, nil, (*chatDriver).setStatus},
	{"join", 1, (*chatDriver).canJoin, (*chatDriver).join},
	{"open", 0, (*chatDriver).hasOpened, (*chatDriver).open},
	{"member", 0, nil, (*chatDriver).addMember},
	{"channel", 0, nil, (*chatDriver).addChannel},
	{"hire", 0, nil, (*chatDriver).hire},
	// This one shows the share of idle time in the figures of the others.
	{"idle", 0, nil, func(*chatDriver, context.Context, int) error { return nil }},
}

// chatDriver acts for the users who have a screen. It remembers what it needs of the data, so that
// it never reads during a measurement. Every driver makes the same sequence, unless a slow server
// makes it pass over a user whose channel is still opening.
type chatDriver struct {
	db      store
	screens *screens
	random  *rand.Rand
	deck    deck

	users       []chatUser    // those who have a screen
	channels    []chatChannel // by id
	nextMessage int
	nextPerson  int
	nextChannel int
	inCompany   bool
	// Of the actions named hiring, one in hireEvery is a hire, and the others are the mix.
	hireEvery, hiring int
}

type chatUser struct {
	open     int         // the channel on the screen
	joined   []int       // the general channel comes first
	lastRead map[int]int // by channel
}

type chatChannel struct {
	people []int // who have joined it
	recent []int // the ids of its newest messages, oldest first
}

func (c chatChannel) newest() int { return c.recent[len(c.recent)-1] }

func newChatDriver(ctx context.Context, db store, size chatSize, s *screens, clients int) (*chatDriver, error) {
	d := &chatDriver{
		db:          db,
		screens:     s,
		random:      rand.New(rand.NewPCG(1, 2)),
		users:       make([]chatUser, clients),
		channels:    make([]chatChannel, size.channels()),
		nextMessage: messagesPerChannel * size.channels(),
		nextPerson:  size.people(),
		nextChannel: size.channels(),
		inCompany:   size.company > 0,
	}
	for _, a := range chatActions {
		d.deck.add(a.name, a.percent)
	}
	for id := d.nextMessage - recentMessages*len(d.channels); id < d.nextMessage; id++ {
		c := &d.channels[id%len(d.channels)]
		c.recent = append(c.recent, id)
	}
	for user := range d.users {
		d.users[user].lastRead = map[int]int{}
	}
	joined, err := db.query(ctx, "SELECT * FROM joined ORDER BY person_id, channel_id")
	if err != nil {
		return nil, err
	}
	for _, j := range joined {
		d.noteJoined(int(j["person_id"].(float64)), int(j["channel_id"].(float64)), int(j["last_read"].(float64)))
	}
	for user := range d.users {
		u := &d.users[user]
		u.open = u.joined[0]
		if user%3 > 0 {
			u.open = d.pick(u.joined[1:])
		}
	}
	return d, nil
}

func (d *chatDriver) noteJoined(person, channel, lastRead int) {
	d.channels[channel].people = append(d.channels[channel].people, person)
	if person < len(d.users) {
		u := &d.users[person]
		u.joined = append(u.joined, channel)
		u.lastRead[channel] = lastRead
	}
}

// firstInput returns the input with which a user opens a query.
func (d *chatDriver) firstInput(user int, query string) int {
	switch query {
	case "messages":
		return d.users[user].open
	case "people":
		return workspaceOf(user)
	default:
		return noInput
	}
}

// act lets a random user do something. The name is one of chatActions, "mix" or "hiring".
func (d *chatDriver) act(ctx context.Context, name string) error {
	if name == "hiring" {
		name = "mix"
		if d.hiring%max(1, d.hireEvery) == 0 {
			name = "hire"
		}
		d.hiring++
	}
	if name == "mix" {
		name = d.deck.draw(d.random)
	}
	i := slices.IndexFunc(chatActions, func(a chatAction) bool { return a.name == name })
	if i < 0 {
		return fmt.Errorf("no action is named %q", name)
	}
	action := chatActions[i]
	user, err := d.screens.findUser(ctx, d.random, name, func(user int) bool { return action.possible == nil || action.possible(d, user) })
	if err != nil {
		return err
	}
	return action.do(d, ctx, user)
}

func (d *chatDriver) pick(ids []int) int { return ids[d.random.IntN(len(ids))] }

// nextPost returns a message to the user's open channel.
func (d *chatDriver) nextPost(user int) (p post, insert statement) {
	p = post{channel: d.users[user].open, id: d.nextMessage}
	d.nextMessage++
	c := &d.channels[p.channel]
	c.recent = append(c.recent[1:], p.id)
	body := (p.mark() + strings.Repeat(" and so on", messageBytes/10))[:messageBytes]
	return p, sqlOf(`INSERT INTO message VALUES ($1, $2, $3, $4)`, p.id, p.channel, user, body)
}

// newMessage returns the user's next post, and tells the screens to expect it.
func (d *chatDriver) newMessage(user int) (id int, insert statement) {
	p, insert := d.nextPost(user)
	// Those who have joined the channel get it in their sidebar, and among their messages.
	d.screens.expect(p, d.channels[p.channel].people, func(_ int, v view) bool {
		return v.query == "sidebar" || v.query == "messages" && v.input == p.channel
	})
	return p.id, insert
}

// postUnawaited posts a message that no screen expects, because some are not connected.
func (d *chatDriver) postUnawaited(ctx context.Context, user int) error {
	_, insert := d.nextPost(user)
	return d.db.commit(ctx, insert)
}

func (d *chatDriver) post(ctx context.Context, user int) error {
	_, insert := d.newMessage(user)
	return d.db.commit(ctx, insert)
}

func (d *chatDriver) mention(ctx context.Context, user int) error {
	mentioned := d.pick(d.channels[d.users[user].open].people)
	id, insert := d.newMessage(user)
	return d.db.commit(ctx, insert, sqlOf(`INSERT INTO mention VALUES ($1, $2)`, id, mentioned))
}

// unreadChannels returns the user's channels that have unread messages.
func (d *chatDriver) unreadChannels(user int) []int {
	u := d.users[user]
	return slices.DeleteFunc(slices.Clone(u.joined), func(c int) bool { return u.lastRead[c] == d.channels[c].newest() })
}

func (d *chatDriver) hasUnread(user int) bool { return len(d.unreadChannels(user)) > 0 }

// read marks the open channel as read, or another if that would change nothing.
func (d *chatDriver) read(ctx context.Context, user int) error {
	unread := d.unreadChannels(user)
	channel := d.users[user].open
	if !slices.Contains(unread, channel) {
		channel = d.pick(unread)
	}
	return d.markAsRead(ctx, user, channel)
}

func (d *chatDriver) markAsRead(ctx context.Context, user, channel int) error {
	newest := d.channels[channel].newest()
	d.users[user].lastRead[channel] = newest
	return d.db.commit(ctx, sqlOf(`UPDATE joined SET last_read = $1 WHERE channel_id = $2 AND person_id = $3`, newest, channel, user))
}

func (d *chatDriver) hasOpened(user int) bool { return !d.screens.all[user].isOpening() }

// open shows another channel. Half of those who are elsewhere go to the general channel, which
// therefore has a third of all visits.
func (d *chatDriver) open(_ context.Context, user int) error {
	u := &d.users[user]
	if u.open != u.joined[0] && d.random.IntN(2) == 0 {
		u.open = u.joined[0]
	} else {
		u.open = d.pick(slices.DeleteFunc(slices.Clone(u.joined[1:]), func(c int) bool { return c == u.open }))
	}
	return d.screens.all[user].replace(u.open, "messages")
}

func (d *chatDriver) visit(ctx context.Context, user int) error {
	if err := d.open(ctx, user); err != nil {
		return err
	}
	return d.markAsRead(ctx, user, d.users[user].open)
}

func (d *chatDriver) react(ctx context.Context, user int) error {
	message := d.pick(d.channels[d.users[user].open].recent)
	return d.db.commit(ctx, sqlOf(`INSERT INTO reaction VALUES ($1, $2, 'wave') ON CONFLICT DO NOTHING`, message, user))
}

func (d *chatDriver) setStatus(ctx context.Context, user int) error {
	return d.db.commit(ctx, sqlOf(`UPDATE person SET status = $1 WHERE id = $2`, fmt.Sprint("away ", d.random.Uint32()), user))
}

// joinable returns the public channels of the user's first workspace that they have not joined.
func (d *chatDriver) joinable(user int) (channels []int) {
	for n := range publicChannels {
		if c := generalChannelOf(user) + n; !slices.Contains(d.users[user].joined, c) {
			channels = append(channels, c)
		}
	}
	return channels
}

func (d *chatDriver) canJoin(user int) bool { return len(d.joinable(user)) > 0 }

func (d *chatDriver) join(ctx context.Context, user int) error {
	channel := d.pick(d.joinable(user))
	newest := d.channels[channel].newest()
	d.noteJoined(user, channel, newest)
	return d.db.commit(ctx, sqlOf(`INSERT INTO joined VALUES ($1, $2, $3)`, channel, user, newest))
}

// addMember adds a new person to the user's first workspace and its general channel.
func (d *chatDriver) addMember(ctx context.Context, user int) error {
	person := d.nextPerson
	d.nextPerson++
	general := generalChannelOf(user)
	newest := d.channels[general].newest()
	d.noteJoined(person, general, newest)
	return d.db.commit(ctx,
		sqlOf(`INSERT INTO person VALUES ($1, $2, 'available')`, person, fmt.Sprint("Person ", person)),
		sqlOf(`INSERT INTO member VALUES ($1, $2)`, workspaceOf(user), person),
		sqlOf(`INSERT INTO joined VALUES ($1, $2, $3)`, general, person, newest),
	)
}
