// Checks that the built package still offers what was released. Each api.txt under testdata has one
// fact a line: an entry, an export, a member, an accepted argument count, or a primitive or literal
// type. Facts may be added, never removed. At a release:
//
//   node scripts/api.mjs --print > testdata/COMMIT/api.txt
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import ts from 'typescript'

const { SymbolFlags, TypeFlags } = ts
const SIMPLE = TypeFlags.StringLike | TypeFlags.NumberLike | TypeFlags.BooleanLike | TypeFlags.Null
const MAX_DEPTH = 4

const entries = Object.entries(JSON.parse(readFileSync('package.json', 'utf8')).exports).filter(([, to]) => to.types)
const program = ts.createProgram(
  entries.map(([, to]) => to.types),
  { strict: true, target: ts.ScriptTarget.ES2022, moduleResolution: ts.ModuleResolutionKind.Bundler, types: [] },
)
const checker = program.getTypeChecker()
const facts = new Set()

const resolve = (symbol) => (symbol.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol)
const isOurs = (symbol) => symbol.declarations?.some((node) => !node.getSourceFile().fileName.includes('node_modules'))

function exportsOf(file) {
  const source = program.getSourceFile(file)
  const module = source && checker.getSymbolAtLocation(source)
  return module ? checker.getExportsOfModule(module) : []
}

const exported = new Set(entries.flatMap(([, to]) => exportsOf(to.types).map(resolve)))
const released = process.argv.includes('--print') ? [] : releasedFacts()

function releasedFacts() {
  const later = readdirSync('testdata').map((folder) => `testdata/${folder}/api.txt`)
  const baselines = ['testdata/api.txt', ...later.filter((file) => existsSync(file))]
  return [...new Set(baselines.flatMap((file) => readFileSync(file, 'utf8').trim().split('\n')))]
}

function describeSignature(path, signature, depth) {
  for (let n = signature.minArgumentCount; n <= signature.parameters.length; n++) facts.add(`${path} takes ${n}`)
  for (const [i, parameter] of signature.parameters.entries()) {
    describe(`${path}(${i})`, checker.getTypeOfSymbol(parameter), depth + 1)
  }
  describe(`${path}()`, signature.getReturnType(), depth + 1)
}

function describe(path, type, depth) {
  if (depth > MAX_DEPTH) return
  const symbol = type.aliasSymbol ?? type.symbol
  if (depth && exported.has(symbol)) {
    facts.add(`${path}: ${symbol.name}`)
    // An exported type is recorded once, under its name. A check looks inside as well, so that
    // giving a name to an inline type is no break.
    if (!released.length) return
    // A type that extends the released one serves wherever that did.
    for (const base of (type.target ?? type).getBaseTypes() ?? []) facts.add(`${path}: ${base.symbol.name}`)
  }
  if (type.isUnion()) {
    for (const member of type.types) describe(path, member, depth)
  } else if (type.flags & SIMPLE) {
    facts.add(`${path}: ${checker.typeToString(type)}`)
  } else {
    for (const each of [...type.getCallSignatures(), ...type.getConstructSignatures()])
      describeSignature(path, each, depth)
    describeMembers(path, type, depth)
  }
}

function describeMembers(path, type, depth) {
  const members = type.getProperties().filter((member) => !/^[_#]/.test(member.name) && isOurs(member))
  const required = members.filter((member) => !(member.flags & SymbolFlags.Optional))
  if (!depth && path.endsWith('Options')) facts.add(`${path} requires [${required.map(({ name }) => name).sort()}]`)
  for (const member of members) {
    facts.add(`${path}.${member.name}${required.includes(member) ? '' : '?'}`)
    describe(`${path}.${member.name}`, checker.getTypeOfSymbol(member), depth + 1)
  }
}

for (const [entry, to] of entries) {
  if (existsSync(to.default)) facts.add(entry)
  for (const each of exportsOf(to.types)) {
    const symbol = resolve(each)
    const path = `${entry} ${each.name}`
    if (symbol.flags & SymbolFlags.Value) {
      facts.add(`${path} is a value`)
      describe(path, checker.getTypeOfSymbol(symbol), 0)
    }
    if (symbol.flags & SymbolFlags.Type) {
      facts.add(`${path} is a type`)
      describe(path, checker.getDeclaredTypeOfSymbol(symbol), 0)
    }
  }
}

if (released.length) {
  const missing = released.filter((fact) => !facts.has(fact))
  for (const fact of missing) console.error(`released API removed or changed: ${fact}`)
  if (missing.length) process.exitCode = 1
} else console.log([...facts].sort().join('\n'))
