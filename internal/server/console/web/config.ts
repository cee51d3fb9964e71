import { byId, make, write } from '../../web/dom.js'

/** What became of the configuration file. */
export interface ConfigState {
  readonly file: string
  readonly changes?: readonly string[]
  readonly error?: string
}

export function showConfig(config: ConfigState | undefined): void {
  byId('config', HTMLElement).hidden = !config
  if (!config) return
  const { file, changes = [], error } = config
  const state = byId('config-state', HTMLElement)
  state.className = error ? 'bad' : ''
  write(state, error ? `${error} The previous configuration stays active.` : !changes.length ? `${file} is active.` : file === 'none' ? 'The file was removed:' : `${file} was reloaded:`)
  byId('changes', HTMLElement).replaceChildren(...changes.map((change) => make('li', '', change)))
}
