import { useState, useSyncExternalStore } from 'react'
import type { Off } from '../../bindings/hooks.js'
import { documentHook } from './hook.js'
import type { DocumentOptions, DocumentState } from './types.js'

export type { DocumentOptions, DocumentState, DocumentStatus } from './types.js'

/** A collaborative document, and whether its edits are saved, while mounted. */
export function useDocument(name: string | Off, options?: DocumentOptions): DocumentState {
  const [hook] = useState(documentHook)
  const view = hook(name, options)
  return useSyncExternalStore(view.subscribe, view.getSnapshot, view._first)
}
