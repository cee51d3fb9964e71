// Prints the slowest tests of a run of scripts/gate, and what was skipped because the machine lacks
// something. The argument is the run's folder, with the logs and the runners' JSON reports.
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join, relative } from 'node:path'

const SLOWEST = 20
const MODULE = 'github.com/tidewire/tidewire'

const folder = process.argv[2]
const read = (name) => (existsSync(join(folder, name)) ? readFileSync(join(folder, name), 'utf8') : '')
const goName = (event) => `${event.Package.replace(MODULE, '.')} ${event.Test}`

/**
 * The time of each top-level Go test. Go's own figure for a test with parallel subtests either
 * leaves them out or includes their wait for a free slot, so such a test gets the sum of its
 * innermost subtests.
 */
function goTests(events) {
  const topName = (event) => goName({ ...event, Test: event.Test.split('/')[0] })
  const isSubtest = (event) => event.Test.includes('/')
  const parallel = new Set(events.filter((event) => event.Action === 'pause' && isSubtest(event)).map(topName))
  const ended = events.filter(({ Action }) => Action === 'pass' || Action === 'fail')
  return ended
    .filter((event) => !isSubtest(event))
    .map((event) => {
      const name = goName(event)
      if (!parallel.has(name)) return { name, seconds: event.Elapsed }
      const family = ended.filter((other) => other.Test.startsWith(`${event.Test}/`) && other.Package === event.Package)
      const innermost = family.filter((test) => !family.some((other) => other.Test.startsWith(`${test.Test}/`)))
      return { name, seconds: innermost.reduce((sum, test) => sum + test.Elapsed, 0) }
    })
}

function vitestTests(report) {
  const files = report === '' ? [] : JSON.parse(report).testResults
  return files.flatMap((file) =>
    file.assertionResults.map((test) => ({
      name: `${relative('.', file.name)} ${test.fullName}`,
      seconds: (test.duration ?? 0) / 1000,
    })),
  )
}

/** The Go tests that skipped for lack of a program or a permission, counted by reason. */
function goSkips(events) {
  const skipped = new Set(events.filter(({ Action }) => Action === 'skip').map(goName))
  const counts = new Map()
  for (const event of events) {
    const reason = /: (?:testenv: )?(.*(?:is not installed|not found in \$PATH|this system ).*)/.exec(event.Output)?.[1]
    if (reason && skipped.has(goName(event))) counts.set(reason, (counts.get(reason) ?? 0) + 1)
  }
  return [...counts].map(([reason, count]) => `${count} of the Go tests: ${reason}`)
}

function printList(title, lines) {
  if (lines.length > 0) console.log(`\n${title}:\n${lines.join('\n')}`)
}

const events = read('go-test.json')
  .split('\n')
  .filter((line) => line.startsWith('{') && line.endsWith('}'))
  .map((line) => JSON.parse(line))
  .filter((event) => event.Test)

const reports = ['js-test.json', 'js-package.json', 'e2e.json']
const tests = [...goTests(events), ...reports.flatMap((name) => vitestTests(read(name)))]
const slowest = tests.sort((a, b) => b.seconds - a.seconds).slice(0, SLOWEST)
printList(
  'Slowest tests',
  slowest.map(({ name, seconds }) => `${seconds.toFixed(1).padStart(7)} s  ${name.slice(0, 140)}`),
)

const logs = readdirSync(folder).filter((name) => name.endsWith('.log'))
const stageSkips = logs.flatMap((name) => read(name).match(/(?<=^skipped: ).*/gm) ?? [])
printList(
  'Skipped on this machine',
  [...stageSkips, ...goSkips(events)].map((line) => `  ${line}`),
)
