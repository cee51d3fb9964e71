// The ordinary reads of each ORM. Each takes the id of a team, which its first user and task share.
// A pool has one connection, so requests queue.
import { createRequire } from 'node:module'
import { PrismaLibSql } from '@prisma/adapter-libsql'
import { PrismaMariaDb } from '@prisma/adapter-mariadb'
import { PrismaPg } from '@prisma/adapter-pg'
import { and, count, eq, exists, inArray, like, relations } from 'drizzle-orm'
import { int, mysqlTable, text as mysqlText } from 'drizzle-orm/mysql-core'
import { drizzle as drizzleMysql } from 'drizzle-orm/mysql2'
import { drizzle as drizzlePg } from 'drizzle-orm/node-postgres'
import { integer, pgTable, text } from 'drizzle-orm/pg-core'
import { drizzle as drizzlePostgres } from 'drizzle-orm/postgres-js'
import { Kysely, MysqlDialect, PostgresDialect } from 'kysely'
import * as mysqlJson from 'kysely/helpers/mysql'
import * as postgresJson from 'kysely/helpers/postgres'
import mysql from 'mysql2'
import pg from 'pg'
import postgres from 'postgres'

const pgPool = (live, connectionString) => live.trace(new pg.Pool({ connectionString, max: 1 }))
const mysqlPool = (live, uri) => live.trace(mysql.createPool({ uri, connectionLimit: 1 }))
const clientOf = (provider) => createRequire(import.meta.url)(`./generated/${provider}`).PrismaClient

function prisma(db) {
  const orderBy = { id: 'asc' }
  const reads = {
    unique: (id) => db.tasks.findUnique({ where: { id } }),
    'compound key': (id) => db.members.findUnique({ where: { user_id_team_id: { user_id: id, team_id: id } } }),
    list: (team_id) => db.tasks.findMany({ where: { team_id, title: { contains: 't' } }, orderBy, take: 20, skip: 1 }),
    cursor: (id) => db.tasks.findMany({ where: { team_id: id }, orderBy, cursor: { id }, take: 5 }),
    includes: (id) =>
      db.teams.findUnique({
        where: { id },
        include: { tasks: { orderBy, include: { owner: true, comments: { orderBy } } } },
      }),
    count: (team_id) => db.tasks.count({ where: { team_id } }),
    'relation count': (team_id) =>
      db.tasks.findMany({ where: { team_id }, orderBy, include: { _count: { select: { comments: true } } } }),
    'order by relation': (team_id) =>
      db.tasks.findMany({ where: { team_id }, orderBy: [{ owner: { name: 'asc' } }, orderBy] }),
    aggregate: (team_id) => db.tasks.aggregate({ where: { team_id }, _max: { id: true } }),
    groups: (team_id) => db.tasks.groupBy({ by: 'title', where: { team_id }, _count: true, orderBy: { title: 'asc' } }),
    'filter by parent': (team_id) => db.comments.findMany({ where: { task: { team_id } }, orderBy }),
    some: (user_id) => db.tasks.findMany({ where: { team: { members: { some: { user_id } } } }, orderBy }),
    none: (team_id) => db.tasks.findMany({ where: { team_id, comments: { none: {} } }, orderBy }),
    every: (team_id) => db.tasks.findMany({ where: { team_id, comments: { every: { body: 'new' } } }, orderBy }),
    or: (id) => db.tasks.findMany({ where: { OR: [{ team_id: id }, { owner_id: id }, { id: { in: [] } }] }, orderBy }),
    transaction: (team_id) => db.$transaction((tx) => tx.tasks.count({ where: { team_id } }), { maxWait: 60_000 }),
  }
  return { reads, close: () => db.$disconnect() }
}

function drizzle(connect, client, [table, number, string]) {
  const users = table('users', { id: number().primaryKey(), name: string() })
  const members = table('members', { user_id: number(), team_id: number() })
  const tasks = table('tasks', { id: number().primaryKey(), team_id: number(), owner_id: number(), title: string() })
  const comments = table('comments', { id: number().primaryKey(), task_id: number(), body: string() })
  const ofTasks = relations(tasks, ({ one, many }) => ({
    owner: one(users, { fields: [tasks.owner_id], references: [users.id] }),
    comments: many(comments),
  }))
  const ofComments = relations(comments, ({ one }) => ({
    task: one(tasks, { fields: [comments.task_id], references: [tasks.id] }),
  }))
  const db = connect(client, { schema: { users, tasks, comments, ofTasks, ofComments }, mode: 'default' })
  const list = (where, from = db) => from.select().from(tasks).where(where).orderBy(tasks.id)
  const inTeam = (team) => eq(tasks.team_id, team)
  const ofTask = eq(comments.task_id, tasks.id)
  const reads = {
    list: (team) => list(and(inTeam(team), like(tasks.title, "%t'?%"))).limit(20),
    join: (team) =>
      db.select().from(tasks).leftJoin(comments, ofTask).where(inTeam(team)).orderBy(tasks.id, comments.id),
    groups: (team) =>
      db
        .select({ id: tasks.id, n: count(comments.id) })
        .from(tasks)
        .leftJoin(comments, ofTask)
        .where(inTeam(team))
        .groupBy(tasks.id)
        .orderBy(tasks.id),
    count: (team) => db.$count(tasks, inTeam(team)),
    subquery: (user) =>
      list(inArray(tasks.team_id, db.select({ id: members.team_id }).from(members).where(eq(members.user_id, user)))),
    exists: (team) => list(and(inTeam(team), exists(db.select().from(comments).where(ofTask)))),
    relations: (team) =>
      db.query.tasks.findMany({
        where: inTeam(team),
        orderBy: tasks.id,
        with: { owner: true, comments: { orderBy: comments.id } },
      }),
    'limited relation': (id) =>
      db.query.tasks.findFirst({ where: eq(tasks.id, id), with: { comments: { orderBy: comments.id, limit: 3 } } }),
    'nested relations': (id) =>
      db.query.comments.findMany({
        where: eq(comments.task_id, id),
        orderBy: comments.id,
        with: { task: { with: { owner: true } } },
      }),
    transaction: (team) => db.transaction((tx) => list(inTeam(team), tx)),
  }
  return { reads, close: () => client.end() }
}

function kysely(dialect, { jsonArrayFrom, jsonObjectFrom }) {
  const db = new Kysely({ dialect })
  const tasks = (team, from = db) => from.selectFrom('tasks').where('team_id', '=', team)
  const list = (team, from) => tasks(team, from).select(['tasks.id', 'title']).orderBy('tasks.id')
  const comments = (eb) => eb.selectFrom('comments').select('body').whereRef('task_id', '=', 'tasks.id')
  const owner = (eb) => eb.selectFrom('users').select('name').whereRef('users.id', '=', 'tasks.owner_id')
  const reads = {
    list: (team) => list(team).limit(20).execute(),
    join: (team) => list(team).innerJoin('users', 'users.id', 'owner_id').select('name').execute(),
    count: (team) => tasks(team).select(db.fn.countAll().as('n')).execute(),
    exists: (team) =>
      list(team)
        .where((eb) => eb.exists(comments(eb)))
        .execute(),
    relations: (team) =>
      list(team)
        .select((eb) => [
          jsonArrayFrom(comments(eb).orderBy('comments.id')).as('comments'),
          jsonObjectFrom(owner(eb)).as('owner'),
        ])
        .execute(),
    transaction: (team) => db.transaction().execute((tx) => list(team, tx).execute()),
  }
  return { reads, close: () => db.destroy() }
}

const PG = [pgTable, integer, text]

/** Each function returns the reads and `close`. `recorded` makes a client of Prisma by the guide's code. */
export const orms = {
  'Prisma on pg': (live, url) =>
    prisma(new (clientOf('postgresql'))({ adapter: new PrismaPg(pgPool(live, url), { disposeExternalPool: true }) })),
  'Prisma on MySQL': (live, url, recorded) =>
    prisma(
      recorded(live, clientOf('mysql'), new PrismaMariaDb(`${url}?connectionLimit=1&allowPublicKeyRetrieval=true`)),
    ),
  'Prisma on SQLite': (live, url, recorded) =>
    prisma(recorded(live, clientOf('sqlite'), new PrismaLibSql({ url: `file:${url}` }))),
  'Drizzle on pg': (live, url) => drizzle(drizzlePg, pgPool(live, url), PG),
  'Drizzle on postgres.js': (live, url) => drizzle(drizzlePostgres, live.trace(postgres(url, { max: 1 })), PG),
  'Drizzle on mysql2': (live, url) =>
    drizzle(drizzleMysql, mysqlPool(live, url).promise(), [mysqlTable, int, mysqlText]),
  'Kysely on pg': (live, url) => kysely(new PostgresDialect({ pool: pgPool(live, url) }), postgresJson),
  'Kysely on mysql2': (live, url) => kysely(new MysqlDialect({ pool: mysqlPool(live, url) }), mysqlJson),
}
