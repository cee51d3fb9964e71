import type { MaybeRefOrGetter } from 'vue'
import type { Off } from '../../bindings/hooks.js'
import { hook } from '../../bindings/reactivity/vue.js'
import type { Refs } from '../../bindings/vue.js'
import { documentHook, MEMBERS } from './hook.js'
import type { DocumentOptions, DocumentState } from './types.js'

export type { DocumentOptions, DocumentState, DocumentStatus } from './types.js'

/** A collaborative document, and whether its edits are saved, while mounted. */
export function useDocument(
  name: MaybeRefOrGetter<string | Off>,
  options?: MaybeRefOrGetter<DocumentOptions>,
): Refs<DocumentState> {
  return hook(documentHook, MEMBERS)(name, options)
}
