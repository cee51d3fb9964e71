import type { Off } from '../bind.js'
import { hook } from '../makers/solid.js'
import type { MaybeGetter } from '../signals.js'
import { documentHook, MEMBERS } from './hook.js'
import type { DocumentOptions, DocumentState } from './types.js'

export type { DocumentOptions, DocumentState, DocumentStatus } from './types.js'

/** A collaborative document, and whether its edits are saved, while mounted. */
export function useDocument(name: MaybeGetter<string | Off>, options?: MaybeGetter<DocumentOptions>): DocumentState {
  return hook(documentHook, MEMBERS)(name, options)
}
