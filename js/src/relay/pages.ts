// The pages that share one connection, and the routing of responses to the page that asked.
//
// Each page has a tab id, and numbers its requests without knowing the other pages. The relay
// therefore marks a request with the tab id, and removes the mark from the response:
//
//   publish, state   {"id":"1"} is sent as {"id":"1","tab":"42"}
//   reach, lookup    {"id":"1"} is sent as {"id":"42 1"}, since these frames have no `tab`
import type { Tabbed } from './frames.js'
import type { Page } from './page.js'

/** Returns the text of a frame with the page's tab id added. */
export function withTab(text: string, page: Page): string {
  return `${text.slice(0, -1)},"tab":"${page._tab}"}`
}

/** Returns a `reach` or a `lookup` with the page's tab id before its id. */
export function withTabInId<Request extends { readonly id: string }>(request: Request, page: Page): Request {
  return { ...request, id: `${page._tab} ${request.id}` }
}

/** The pages of one connection, in the order in which they joined. */
export class Pages extends Set<Page> {
  broadcast(text: string): void {
    for (const page of this) page._post(text)
  }

  /** Delivers the response to a request that {@link withTab} marked. */
  respondByTab({ tab, ...response }: Tabbed): void {
    this.#sendToTab(tab, response)
  }

  /** Delivers the response to a request that {@link withTabInId} marked. */
  respondById(response: { readonly id?: string }): void {
    const [tab, id] = response.id?.split(' ') ?? []
    this.#sendToTab(tab, { ...response, id })
  }

  #sendToTab(tab: string | undefined, frame: object): void {
    for (const page of this) {
      if (page._tab === tab) page._tell(frame)
    }
  }
}
