// The rules that the guides print show and allow what their text says.
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import * as Y from 'yjs'
import { local } from '../src/local/index.js'
import { createBackend } from '../src/server/index.js'
import type { TestServerOptions } from '../src/testing/node.js'
import { startGeneratedApp } from './generated-app.js'
import { startPostgres } from './postgres.js'
import { joinConfigs, query, runPrinted, servePrinted, write } from './printed.js'
import { documented } from './site.js'

const guide = (page: string, text: string) => documented(`guides/${page}.md`, text)

async function serve(blocks: string[], sql: string, options?: TestServerOptions) {
  const app = await servePrinted(joinConfigs(...blocks), sql, options)
  onTestFinished(app.close)
  return app
}

const CARDS = `CREATE TABLE cards (id INTEGER PRIMARY KEY, org TEXT, board_id INTEGER, title TEXT, lane TEXT,
  position INTEGER, archived BOOLEAN, locked BOOLEAN, internal_note TEXT);
INSERT INTO cards VALUES (1, 'acme', 7, 'ship', 'todo', 2, 0, 0, 'x'), (2, 'acme', 7, 'ship too', 'done', 1, 0, 1, 'x'),
  (3, 'acme', 7, 'old', 'done', 3, 1, 0, 'x'), (4, 'other', 7, 'ship', 'todo', 4, 0, 0, 'x')`
const ofAcme = { id: 'ann', claims: { org: 'acme' } }

it('an entity bounds the rows and columns of cards', async () => {
  const rename = 'mutations:\n  - {name: rename, entity: card, update: {title: $title}, guard: public}'
  const app = await serve([guide('permissions', 'internal_note'), rename], CARDS)
  const ann = app.as(ofAcme)
  const rows = await ann.read(query('board', { board: 7 }))
  expect(rows).toMatchObject([{ id: 1 }, { id: 2 }, { id: 3 }])
  expect(rows[0]).not.toHaveProperty('internal_note')
  await ann.expectAllowed(write('rename', { id: 1, title: 'New' }))
  await ann.expectDenied(write('rename', { id: 2, title: 'Locked' }))
})

it('the live queries filter within the rule', async () => {
  const app = await serve([guide('live-queries', 'NOT archived'), guide('live-queries', 'findCards')], CARDS)
  const ann = app.as(ofAcme)
  expect(await ann.read(query('board', { board: 7 }))).toMatchObject([{ id: 2 }, { id: 1 }])
  expect(await ann.read(query('findCards', { boards: [7], text: 'ship', lane: 'todo' }))).toMatchObject([{ id: 1 }])
})

it('an sql mutation runs only for the posts that its user sees', async () => {
  const app = await serve(
    [guide('mutations', 'name: like')],
    `CREATE TABLE posts (id INTEGER PRIMARY KEY, author TEXT, published BOOLEAN, likes INTEGER);
    CREATE TABLE likes (post INTEGER, member TEXT, PRIMARY KEY (post, member));
    INSERT INTO posts VALUES (1, 'ann', 1, 0), (2, 'ann', 0, 0)`,
  )
  const bob = app.as('bob')
  await bob.expectAllowed(write('like', { post: 1 }))
  await bob.expectAllowed(write('like', { post: 1 }))
  await bob.expectDenied(write('like', { post: 2 }))
  expect(await app.sql('SELECT likes FROM posts ORDER BY id')).toEqual([{ likes: 1 }, { likes: 0 }])
})

const PROJECTS = `CREATE TABLE projects (id INTEGER PRIMARY KEY, owner_id TEXT, name TEXT);
CREATE TABLE members (id INTEGER PRIMARY KEY, project_id INTEGER, user_id TEXT, last_read INTEGER);
CREATE TABLE users (id TEXT PRIMARY KEY, name TEXT);
CREATE TABLE tasks (id INTEGER PRIMARY KEY, project_id INTEGER, parent_id INTEGER, assignee_id TEXT, title TEXT,
  points INTEGER);
CREATE TABLE comments (id INTEGER PRIMARY KEY, task_id INTEGER, author_id TEXT);
CREATE TABLE labels (id INTEGER PRIMARY KEY, name TEXT);
CREATE TABLE task_labels (task_id INTEGER, label_id INTEGER, PRIMARY KEY (task_id, label_id));
INSERT INTO projects VALUES (7, 'ann', 'Ours'), (8, 'eve', 'Theirs');
INSERT INTO members VALUES (1, 7, 'ann', 0), (2, 7, 'bob', 1), (3, 8, 'eve', 0);
INSERT INTO users VALUES ('ann', 'Ann'), ('bob', 'Bob');
INSERT INTO tasks VALUES (1, 7, NULL, 'bob', 'a', 2), (2, 7, 1, 'ann', 'b', 3), (3, 8, NULL, 'ann', 'c', 50);
INSERT INTO comments VALUES (1, 2, 'bob'); INSERT INTO labels VALUES (1, 'bug'); INSERT INTO task_labels VALUES (2, 1)`

it('the membership rule governs channels, streams, includes and totals', async () => {
  const blocks = [
    guide('permissions', 'rules:'),
    guide('relations', 'name: sidebar'),
    guide('permissions', 'announcements'),
    guide('ai-replies', 'durable_streams'),
    guide('sql', 'name: total'),
    guide('sql', 'name: leaders'),
  ]
  const app = await serve(blocks, PROJECTS)
  const [ann, bob, eve] = [app.as('ann'), app.as('bob'), app.as('eve')]
  await bob.expectAllowed({ channel: 'project.7' }, 'write')
  await eve.expectDenied({ channel: 'project.7' })
  await ann.expectAllowed({ channel: 'announcements.7' }, 'write')
  await bob.expectDenied({ channel: 'announcements.7' }, 'write')
  await bob.expectAllowed({ channel: 'builds.7.1' })
  await ann.expectDenied({ channel: 'builds.7.1' }, 'write')
  await bob.expectAllowed({ stream: 'reply.7.a1' })
  await eve.expectDenied({ stream: 'reply.7.a1' })

  expect(await bob.read(query('board'))).toMatchObject([
    { id: 2, assignee: { name: 'Ann' }, labels: [{ name: 'bug' }], comments: 1, latest: [{ author: { name: 'Bob' } }] },
    { id: 1, comments: 0 },
  ])
  expect(await bob.read(query('sidebar'))).toMatchObject([{ project_id: 7, unread: 1, points: 5 }])
  expect(await bob.read(query('total', { project: 8 }))).toMatchObject([{ tasks: 0 }])
  expect(await bob.read(query('load'))).toMatchObject([{ points: 3 }, { points: 2 }])
  expect(await bob.read(query('leaders', { project: 7 }))).toMatchObject([{ name: 'Ann' }, { name: 'Bob' }])
  expect(await bob.read(query('leaders', { project: 8 }))).toEqual([])
})

it.each([
  { instant: true, whilePending: 3 },
  { instant: false, whilePending: 2 },
])('a total counts a pending write only with instant: $instant', async ({ instant, whilePending }) => {
  const add = `mutations:
  - {name: addTask, entity: task, insert: {project_id: $project_id, title: $title}, guard: authenticated}`
  const yaml = joinConfigs(guide('permissions', 'rules:'), guide('sql', 'name: total'), add)
  const { app, definitions } = await startGeneratedApp(PROJECTS, yaml)
  onTestFinished(app.close)
  const { total, addTask } = await import(definitions)
  const bob = app.as('bob', { local: local({ instant, storage: new Map<string, string>() }) })
  const counted = bob.query(total({ project: 7 }))
  counted.subscribe(() => {})
  await expect.poll(() => counted.getSnapshot().rows).toMatchObject([{ tasks: 2 }])

  const added = bob.mutate(addTask({ id: local.temporary(), project_id: 7, title: 'd' }))
  expect(counted.getSnapshot().rows).toMatchObject([{ tasks: whilePending }])
  await added.settled
  await expect.poll(() => counted.getSnapshot().rows).toMatchObject([{ tasks: 3 }])
})

it('on SQLite, a filter ignores the case of ASCII letters only', async () => {
  const app = await serve(
    [guide('filters', 'name: issues\n')],
    `CREATE TABLE issues (id INTEGER PRIMARY KEY, org TEXT, project_id INTEGER, state TEXT, priority INTEGER,
      assignee_id TEXT, due DATE, title TEXT, created DATETIME);
    CREATE TABLE labels (id INTEGER PRIMARY KEY, org TEXT);
    CREATE TABLE issue_labels (issue_id INTEGER, label_id INTEGER, PRIMARY KEY (issue_id, label_id));
    INSERT INTO issues (id, org, project_id, title) VALUES (1, 'acme', 7, 'Änderung am Login')`,
  )
  const ann = app.as(ofAcme)
  const find = (contains: string) => ann.read(query('issues', { project: 7, filter: { title: { contains } } }))
  expect(await find('LOGIN')).toMatchObject([{ id: 1 }])
  expect(await find('Änderung')).toMatchObject([{ id: 1 }])
  expect(await find('änderung')).toEqual([])
})

it('a set shows a user their tasks and all below', async () => {
  const app = await serve([guide('sql', 'my_tree')], PROJECTS)
  expect(await app.as('bob').read(query('myTasks'))).toMatchObject([{ id: 1 }, { id: 2 }])
})

it('the rules of a page govern its parts, and what a backend does for a user', async () => {
  const app = await serve(
    [guide('permissions', 'rules:'), guide('documents', 'page_updates\n'), guide('documents', 'columns: {part')],
    `${PROJECTS};
    CREATE TABLE pages (id INTEGER PRIMARY KEY, project_id INTEGER, edited_at DATETIME);
    CREATE TABLE page_updates (id INTEGER PRIMARY KEY, page_id INTEGER REFERENCES pages, data BLOB);
    CREATE TABLE part_updates (id INTEGER PRIMARY KEY, page_id INTEGER REFERENCES pages, part TEXT NOT NULL, data BLOB);
    INSERT INTO pages VALUES (7, 7, NULL)`,
  )
  await app.as('ann').expectAllowed({ document: 'part.7.title' }, 'write')
  await app.as('bob').expectDenied({ document: 'part.7.title' }, 'write')
  await app.as('ann').expectDenied({ document: 'part.7.other' })

  const runAs = (userId: string) =>
    runPrinted(guide('documents', 'page.restore'), {
      given: { url: app.url, userId, process: { env: { TIDEWIRE_KEY: app.key, TIDEWIRE_SECRET: app.key } } },
      modules: { yjs: { ...Y, __esModule: true } },
    })
  await runAs('ann')
  const doc = await createBackend({ ...app, yjs: Y })
    .document('page.7')
    .read()
  expect(doc.getText('title').toString()).toBe('Untitled')
  expect(doc.getMap('meta').toJSON()).toEqual({})
  await expect(runAs('bob')).rejects.toMatchObject({ code: expect.stringMatching(/FORBIDDEN/) })
})

describe("with PostgreSQL's policies", () => {
  let postgres: Awaited<ReturnType<typeof startPostgres>>
  beforeAll(async () => {
    postgres = await startPostgres()
    postgres?.sql('CREATE ROLE authenticated; CREATE ROLE app_user')
  })
  afterAll(() => postgres?.stop())

  const tables = (user: string) => `
    CREATE TABLE projects (id int PRIMARY KEY, owner text, reader text);
    CREATE TABLE tasks (id int PRIMARY KEY, project_id int, title text, done boolean);
    CREATE VIEW project_overview WITH (security_invoker) AS SELECT id FROM projects;
    CREATE FUNCTION feed_of(project int) RETURNS SETOF tasks STABLE LANGUAGE sql
      AS 'SELECT * FROM tasks WHERE project_id = project';
    ALTER TABLE projects ENABLE ROW LEVEL SECURITY; ALTER TABLE tasks ENABLE ROW LEVEL SECURITY;
    CREATE POLICY read ON projects FOR SELECT USING (${user} IN (owner, reader));
    CREATE POLICY change ON projects FOR UPDATE USING (${user} = owner);
    CREATE POLICY everything ON tasks USING (project_id IN (SELECT id FROM projects));
    GRANT ALL ON projects, tasks, project_overview TO authenticated, app_user;
    INSERT INTO projects VALUES (7, 'ann', 'bob'), (8, 'eve', 'eve'); INSERT INTO tasks VALUES (1, 7, 'a', false)`
  const subject = `(current_setting('request.jwt.claims', true)::jsonb ->> 'sub')`

  it('entities, channels, views and functions apply them', async () => {
    const blocks = [
      guide('row-level-security', 'name: task'),
      'entities:\n  - {name: project, from: projects, row_security: true}',
      'mutations:\n  - {name: renameTask, entity: task, update: {title: $title}, guard: authenticated}',
      guide('permissions', 'announcements'),
      guide('row-level-security', 'project_overview'),
    ]
    const app = await serve(blocks, tables(subject), { postgres: postgres?.url })
    const [ann, bob, eve] = [app.as('ann'), app.as('bob'), app.as('eve')]
    await bob.expectAllowed(query('tasks', { project: 7 }), 1)
    await bob.expectAllowed(write('renameTask', { id: 1, title: 'b' }))
    await eve.expectDenied(write('renameTask', { id: 1, title: 'c' }))
    await ann.expectAllowed({ channel: 'announcements.7' }, 'write')
    await bob.expectDenied({ channel: 'announcements.7' }, 'write')
    await eve.expectDenied({ channel: 'project.7' })
    expect(await bob.read(query('overview'))).toEqual([{ id: 7 }])
    expect(await bob.read(query('feed', { project: 7 }))).toMatchObject([{ title: 'b' }])
    expect(await eve.read(query('feed', { project: 7 }))).toEqual([])
  })

  it('another role and setting name the user', async () => {
    const tasks = 'queries:\n  - {name: tasks, entity: task, guard: public}'
    const blocks = [guide('row-level-security', 'name: task'), guide('row-level-security', 'app_user'), tasks]
    const app = await serve(blocks, tables(`current_setting('app.user_id')`), { postgres: postgres?.url })
    await app.as('bob').expectAllowed(query('tasks'), 1)
    expect(await app.as('eve').read(query('tasks'))).toEqual([])
  })
})
