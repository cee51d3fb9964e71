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
 * The time of each top-level Go test. The time that Go reports for a test leaves out its parallel
 * subtests, so it is replaced by the sum of the subtests where that is larger.
 */
function goTests(events) {
  const ended = events.filter(({ Action }) => Action === 'pass' || Action === 'fail')
  const tests = []
  const subtestSeconds = new Map()
  // A subtest ends before its parent.
  for (const event of ended) {
    const name = goName(event)
    const seconds = Math.max(event.Elapsed, subtestSeconds.get(name) ?? 0)
    if (event.Test.includes('/')) {
      const parent = name.slice(0, name.lastIndexOf('/'))
      subtestSeconds.set(parent, (subtestSeconds.get(parent) ?? 0) + seconds)
    } else {
      tests.push({ name, seconds })
    }
  }
  return tests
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

const tests = [...goTests(events), ...vitestTests(read('js-test.json')), ...vitestTests(read('e2e.json'))]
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
