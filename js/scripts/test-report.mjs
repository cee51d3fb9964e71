// Prints the end of a run of scripts/stage: the time of each Go package, the slowest tests, what was
// skipped because the machine lacks something, the time of each step, and last what has failed. The
// argument is the run's folder.
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join, relative } from 'node:path'

const SLOWEST = 10
const MODULE = 'github.com/tidewire/tidewire'
const VITEST_SCRIPTS = {
  'js-test': 'test',
  'js-server': 'test:server',
  'js-package': 'test:package',
  'js-native': 'test:native',
  e2e: 'e2e',
}

const folder = process.argv[2]
const read = (name) => (existsSync(join(folder, name)) ? readFileSync(join(folder, name), 'utf8') : '')
const linesOf = (name) => read(name).split('\n').filter(Boolean)
const goSteps = readdirSync(folder).flatMap((name) => /^(go-.*)\.json$/.exec(name)?.[1] ?? [])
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

/** The failed tests of a Vitest report, and the command that repeats their files. */
function vitestFailures(report, script) {
  const files = report === '' ? [] : JSON.parse(report).testResults.filter(({ status }) => status === 'failed')
  if (files.length === 0) return []
  const names = files.flatMap((file) => {
    const failed = file.assertionResults.filter(({ status }) => status === 'failed')
    const path = relative('.', file.name)
    return failed.length === 0 ? [`${path}, outside any test`] : failed.map((test) => `${path} ${test.fullName}`)
  })
  const size = process.env.TIDEWIRE_TEST_LONG === '1' ? 'TIDEWIRE_TEST_LONG=1 ' : ''
  const paths = files.map((file) => relative('js', file.name))
  return [...names, `    cd js && ${size}npm run ${script} -- ${paths.join(' ')}`]
}

/** What has failed in a step. A step without a report of its tests is repeated whole. */
function failuresOf({ stage, step }) {
  const script = VITEST_SCRIPTS[step]
  const tests = script ? vitestFailures(read(`${step}.json`), script) : linesOf(`${step}.failed`)
  if (tests.length > 0) return tests
  const log = linesOf(`${step}.log`)
  const named = log.filter((line) => line.includes('--- FAIL'))
  return [...(named.length > 0 ? named : log.slice(-20)), `    make ${goSteps.includes(step) ? stage : step}`]
}

const clock = (seconds) => `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, '0')}`.padStart(7)

function printList(title, lines) {
  if (lines.length > 0) console.log(`\n${title}:\n${lines.join('\n')}`)
}

function goEvents(step) {
  return linesOf(`${step}.json`)
    .filter((line) => line.startsWith('{') && line.endsWith('}'))
    .map((line) => JSON.parse(line))
}

/** The time of each Go package that took a second or more in a step. */
function goPackages(step) {
  return goEvents(step)
    .filter((event) => !event.Test && event.Elapsed >= 1)
    .map((event) => ({ name: `${event.Package.replace(MODULE, '.')} in ${step}`, seconds: event.Elapsed }))
}

/** One line for each item, the slowest first. */
function timeLines(items) {
  return items
    .toSorted((a, b) => b.seconds - a.seconds)
    .map(({ name, seconds }) => `${seconds.toFixed(1).padStart(7)} s  ${name.slice(0, 140)}`)
}

printList('Go packages', timeLines(goSteps.flatMap(goPackages)))

const goRuns = goSteps.map((step) => goEvents(step).filter((event) => event.Test))
const vitestReports = Object.keys(VITEST_SCRIPTS).map((step) => read(`${step}.json`))
const tests = [...goRuns.flatMap(goTests), ...vitestReports.flatMap(vitestTests)]
printList('Slowest tests', timeLines(tests).slice(0, SLOWEST))

const logs = readdirSync(folder).filter((name) => name.endsWith('.log'))
const stageSkips = logs.flatMap((name) => read(name).match(/(?<=^skipped: ).*/gm) ?? [])
printList(
  'Skipped on this machine',
  [...stageSkips, ...goSkips(goRuns.flat())].map((line) => `  ${line}`),
)

const steps = linesOf('steps').map((line) => {
  const [stage, step, elapsed, cpu, result] = line.split(' ')
  return { stage, step, elapsed: Number(elapsed), cpu: Number(cpu), result }
})
const total = (key) => steps.reduce((sum, step) => sum + step[key], 0)
printList('Steps', [
  'elapsed     CPU',
  ...steps.map(({ stage, step, elapsed, cpu }) => `${clock(elapsed)} ${clock(cpu)}  ${stage}: ${step}`),
  `${clock(total('elapsed'))} ${clock(total('cpu'))}  in all`,
])

const last = steps.at(-1)
if (last?.result === 'FAILED') {
  console.log(`\nThe logs and reports are in ${folder}.`)
  printList(`FAILED in ${last.step}`, failuresOf(last))
}
