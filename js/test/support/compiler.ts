// TypeScript's compiler is a process of its own. Each function here starts one, and ends it.
import { createFileSystemLayer } from 'typescript/fs'
import { API, formatDiagnostics, ModuleKind, ScriptTarget } from 'typescript/sync'

export interface Compilation {
  /** The folder that relative paths in `compilerOptions` start from. */
  readonly folder: string
  /** The options as `tsconfig.json` has them. */
  readonly compilerOptions: object
  /** The program's root files, as text by absolute path. They need not exist on the disk. */
  readonly files: ReadonlyMap<string, string>
  /** Selects the files whose errors count, among the root files and all that they import. */
  readonly isChecked: (file: string) => boolean
}

/** Type-checks a program. Returns the checked files, and the errors as tsc prints them. */
export function typeCheck({ folder, compilerOptions, files, isChecked }: Compilation) {
  const api = new API({ cwd: folder })
  try {
    const rootFiles = [...files.keys()]
    const config = api.parseJsonConfigFileContent({ compilerOptions, files: rootFiles }, { configDirectory: folder })
    const snapshot = api.createSnapshot({
      fileSystem: createFileSystemLayer([...files]),
      createPrograms: [{ rootFiles, compilerOptions: config.options }],
    })
    const [program] = snapshot.operation.createdPrograms
    const checked = program.getSourceFileNames().filter(isChecked)
    const diagnostics = [
      ...config.errors,
      ...program.getProgramDiagnostics(),
      ...program.getSyntacticDiagnostics(checked),
      ...program.getSemanticDiagnostics(checked),
      ...program.getGlobalDiagnostics(),
    ]
    return { checked, errors: formatDiagnostics(diagnostics, program) }
  } finally {
    api.close()
  }
}

/** Turns a TypeScript module into CommonJS. */
export function toCommonJs(code: string): string {
  const api = new API()
  try {
    const compilerOptions = { module: ModuleKind.CommonJS, target: ScriptTarget.ES2022 }
    return api.transpileModule(code, { compilerOptions }).outputText
  } finally {
    api.close()
  }
}
