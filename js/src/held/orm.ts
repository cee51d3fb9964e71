/** How `tidewire/orm` reaches the parts of the client that no generated definition passes. */
import type { Page } from '../orm/page.js'
import { pageWide } from './page.js'

/** It is empty unless the page has imported a file of `tidewire types --orm`. */
export const orm = /* @__PURE__ */ pageWide('orm', (): Partial<Page> => ({}))
