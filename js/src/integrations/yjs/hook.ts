import type { Hook, Off, View } from '../../bindings/hooks.js'
import { theClient } from '../../client/client.js'
import { CONNECTING, type Documents, documentsOf } from './documents.js'
import type { DocumentOptions, DocumentState } from './types.js'

const OFF_VIEW: View<DocumentState> = {
  getSnapshot: () => CONNECTING,
  _first: () => CONNECTING,
  subscribe: () => () => {},
}

/** The members of what `useDocument` gives, for the frameworks with signals. */
export const MEMBERS = [
  'status',
  'reason',
  'editable',
  'durable',
  'loaded',
  'unsaved',
  'outdated',
  'setAside',
  'doc',
  'provider',
  'awareness',
] satisfies (keyof DocumentState)[]

export function documentHook(): Hook<[string | Off, DocumentOptions?], DocumentState> {
  let last: { readonly documents: Documents; readonly name: string; readonly view: View<DocumentState> } | undefined
  return (name, { client, ...options } = {}) => {
    if (!name) return OFF_VIEW
    const documents = documentsOf(theClient(client))
    if (last?.documents === documents && last.name === name) return last.view
    const view: View<DocumentState> = {
      getSnapshot: () => documents.getSnapshot(name),
      _first: () => CONNECTING,
      subscribe: (run) => documents.watch(name, options, run),
    }
    last = { documents, name, view }
    return view
  }
}
