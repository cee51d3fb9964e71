// @vitest-environment happy-dom
// What only the helpers for Blade, Livewire and Inertia do. policy.test.ts has what they share.
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { keepInertiaFresh } from '../../src/integrations/laravel/index.js'
import { FakeRouter, fakeLivewire, loadViews } from '../support/laravel.js'
import { addField, pass, Site, type } from '../support/refetch.js'

beforeEach(() => {
  vi.useFakeTimers()
  vi.spyOn(console, 'warn').mockImplementation(() => {})
  vi.spyOn(location, 'reload').mockImplementation(() => {})
})
afterEach(() => {
  vi.useRealTimers()
  vi.restoreAllMocks()
})

const warningsAbout = (text: string) => vi.mocked(console.warn).mock.calls.filter(([line]) => line.includes(text))
const notices = () => [...document.querySelectorAll('tidewire-notice')]

/** Opens a page whose region has this content for each version of the rows. */
async function openViews(wrapper: string, contentOf: (version: number) => string = String) {
  const site = new Site()
  site.script = () => ({ data: contentOf(site.version) })
  const livewire = fakeLivewire()
  const opening = loadViews(site, wrapper)
  await pass(2000)
  return { site, livewire, holder: await opening, library: livewire }
}

async function openInertia(version: 2 | 3 = 3, extras: FakeRouter['extras'] = {}) {
  const site = new Site()
  const router = Object.assign(new FakeRouter(version), { extras })
  keepInertiaFresh(site.url, router)
  void router.visit()
  await pass(2000)
  return { site, router, library: router }
}

async function change(site: Site): Promise<void> {
  site.change()
  await pass(2000)
}

/** Types into a new field, and leaves it. */
function leaveText(text: string, field = addField('<form><input id="field"></form>')): HTMLInputElement {
  type(field, text)
  field.blur()
  return field
}

describe.each([
  ['Blade', () => openViews('')],
  ['Livewire', () => openViews('wire:id="a"')],
  ['Inertia 2', () => openInertia(2)],
  ['Inertia 3', () => openInertia(3)],
])('%s', (_, open) => {
  it.each([409, 419, 403])('reloads after status %i, but not over unsent text', async (status) => {
    const { site, library } = await open()
    const field = leaveText('Buy')
    site.script = () => ({ status })
    site.change()
    await pass(120_000)
    expect(location.reload).not.toHaveBeenCalled()
    field.value = ''
    await pass(30_000)
    expect(location.reload).toHaveBeenCalled()
    expect(library.dialogs).toBe(0)
  })

  it('shows the notice while a reload waits for a box, and until a refresh succeeds', async () => {
    const { site } = await open()
    const before = notices()
    const added = () => notices().filter((notice) => !before.includes(notice))
    addField('<form><input id="field" type="checkbox" wire:model.live="done"></form>').click()
    const { script } = site
    site.script = () => ({ status: 409 })
    await change(site)
    expect(location.reload).not.toHaveBeenCalled()
    expect(added().map(({ shadowRoot }) => shadowRoot?.querySelector('[part=text]')?.textContent)).toEqual([
      'This page is no longer available.',
    ])
    site.script = script
    site.change()
    await pass(60_000)
    expect(added()).toHaveLength(0)
  })

  it('repeats a refresh after status 502, without a dialog or a reload', async () => {
    const { site, library } = await open()
    site.script = (n) => (n === 2 ? { status: 502 } : {})
    await change(site)
    expect([site.tickets, library.dialogs, site.requests[1]?.live]).toEqual([['t3'], 0, 'view'])
    expect(location.reload).not.toHaveBeenCalled()
  })
})

describe('Blade', () => {
  it('changes only what the server has changed', async () => {
    const { site, holder } = await openViews('', (version) => `<span id="menu"></span><b>${version}</b>`)
    const menu = holder.querySelector('#menu')
    menu?.setAttribute('class', 'open')
    await change(site)
    expect([holder.textContent, menu?.isConnected, menu?.className, site.tickets]).toEqual(['2', true, 'open', ['t2']])
  })

  it('offers what it cannot merge, and says when its page is lost', async () => {
    const reasons: string[] = []
    const listening = new AbortController()
    onTestFinished(() => listening.abort())
    const note = (event: Event) => reasons.push((event as CustomEvent).detail.reason)
    document.addEventListener('tidewire:outdated', note, { signal: listening.signal })
    const { site, holder } = await openViews('', (version) => `<span data-version="${version}"><input></span>`)
    leaveText('Buy', holder.querySelector('input') as HTMLInputElement)
    await change(site)
    const notice = document.querySelector('tidewire-notice')?.shadowRoot
    expect(notice?.querySelector('[part=text]')?.textContent).toBe('This page has changed.')
    expect(holder.querySelector('span')?.dataset.version).toBe('1')
    site.script = () => ({ status: 404 })
    await change(site)
    expect(reasons).toEqual(['changed', 'unavailable'])
    holder.replaceChildren()
    site.onResponse()
    expect(document.querySelector('tidewire-notice')).toBeNull()
  })

  it('holds the changes of an edited field until its text is gone', async () => {
    const { site, holder } = await openViews('', (version) => `<span contenteditable>v${version}</span>`)
    const editor = leaveText('Buy', holder.querySelector('span') as HTMLInputElement)
    await change(site)
    expect([holder.textContent, site.tickets]).toEqual(['Buy', ['t2']])
    ;(editor.firstChild as Text).data = 'v1'
    editor.dispatchEvent(new Event('input', { bubbles: true }))
    await pass(10)
    expect(holder.textContent).toBe('v2')
  })

  it('replaces a region with a Livewire component, but not over unsent text', async () => {
    const { site, holder } = await openViews('', (version) => `<span wire:id="c${version}"><input>${version}</span>`)
    const field = leaveText('Buy', holder.querySelector('input') as HTMLInputElement)
    await change(site)
    expect([holder.textContent, field.isConnected]).toEqual(['1', true])
    const region = holder.firstElementChild
    const destroyTree = vi.fn()
    vi.stubGlobal('Alpine', { destroyTree })
    field.value = ''
    await change(site)
    expect(destroyTree).toHaveBeenCalledExactlyOnceWith(region)
    expect([holder.textContent, field.isConnected]).toEqual(['3', false])
  })
})

describe('Livewire', () => {
  const island = (name: string, content: string, mode = 'morph') =>
    ['FRAGMENT', 'ENDFRAGMENT']
      .map((kind) => `<!--[if ${kind}:type=island|name=${name}|token=a|mode=${mode}]><![endif]-->`)
      .join(content)

  it('refreshes the children that are left, together with their parent', async () => {
    const rows = (version: number) =>
      (version === 1 ? ['b', 'c'] : ['c']).map((id) => `<i wire:id="${id}"></i>`).join('')
    const { site, livewire } = await openViews('wire:id="a"', rows)
    const { render } = livewire
    livewire.render = (id, html) => id === 'a' && render(id, html)
    await change(site)
    expect([livewire.requests, site.tickets]).toEqual([[['a'], ['a', 'c']], ['t3']])

    site.script = (n) => (n === 5 ? { status: 502 } : { data: rows(2) })
    await change(site)
    expect([livewire.requests.slice(2), site.tickets]).toEqual([[['a'], ['a', 'c'], ['a'], ['a', 'c']], ['t7']])
  })

  it('refreshes the island around a ticket by its name', async () => {
    const { site, livewire, holder } = await openViews('wire:id="a"')
    holder.innerHTML = island('list', island('other', '') + holder.innerHTML)
    site.onResponse()
    await pass(2000)
    await change(site)
    expect(livewire.requests).toEqual([['a/list']])
  })

  it('names what it cannot refresh, once', async () => {
    const { site, livewire } = await openViews('wire:id="a"')
    livewire.data = { tasks: [null, { s: 'elcln' }], team: [null, { s: 'mdl' }], title: null }
    livewire.effects.html = island('totals', '', 'skip') + island('clock', '12:00')
    await change(site)
    livewire.render = () => {}
    await change(site)
    await pass(60_000)
    expect(warningsAbout('Livewire component a').flat()).toEqual([
      expect.stringContaining('the island totals is not refreshed'),
      expect.stringContaining('the property tasks gets no new rows'),
      expect.stringContaining('wire:ignore'),
    ])
  })

  it('names the properties that keep what mount has read, but no field of a form', async () => {
    const { site, livewire } = await openViews('wire:id="mounted"', () => '<input wire:model="draft.title">')
    livewire.data = { rows: [[], { s: 'arr' }], draft: [{ title: 'Buy' }, { s: 'arr' }], total: 1, page: 1 }
    livewire.memo = { tidewireMounted: ['rows', 'draft', 'total'] }
    const { render } = livewire
    livewire.render = (id, html) => {
      livewire.data = { ...livewire.data, total: 2 }
      render(id, html)
    }
    await change(site)
    expect(warningsAbout('Livewire component mounted').flat()).toEqual([
      expect.stringContaining('the property rows keeps its value from mount()'),
    ])
  })

  it.each([
    ['withholds the input of', 'wire:model', [], {}],
    ['sends the input of', 'wire:model.live', [], { title: 'Buy' }],
    ["sends, for the user's action, the input of", 'wire:model', [{ method: 'save' }], { title: 'Buy' }],
  ])('%s %s', async (_, binding, calls, sent) => {
    const { site, livewire } = await openViews('wire:id="a"', () => `<input ${binding}="title">`)
    Object.assign(livewire, { pending: { title: 'Buy' }, calls })
    await change(site)
    expect(livewire.sentUpdates).toEqual([sent])
  })

  it("leaves its dialog to a request that has the user's action", async () => {
    const { site, livewire } = await openViews('wire:id="a"')
    livewire.calls = [{ method: 'save' }]
    site.script = (n) => (n === 2 ? { status: 500 } : {})
    await change(site)
    expect([livewire.dialogs, site.requests[1]?.live]).toEqual([1, null])
  })
})

describe('Inertia', () => {
  it('gets a ticket for the rows of a filter, with one refresh', async () => {
    const { site, router } = await openInertia()
    void router.visit({ url: '/tasks?team=15', only: ['data'] })
    await pass(20_000)
    expect([router.reloads, site.requests[2]?.url, site.tickets]).toEqual([[undefined], '/tasks?team=15', ['t3']])
  })

  it('does not undo a filter with a late response', async () => {
    const { site, router } = await openInertia()
    site.latencyMs = 500
    site.change()
    await pass(100)
    site.latencyMs = 10
    void router.visit({ url: '/tasks?team=15', only: ['data'] })
    await pass(20_000)
    expect([router.page.url, site.tickets]).toEqual(['/tasks?team=15', ['t4']])
  })

  it('follows a deferred prop, and never drops it', async () => {
    const { site, router } = await openInertia(3, { deferredProps: { default: ['totals'] } })
    await change(site)
    await pass(20_000)
    const only = ['data', 'tidewire', 'errors', 'totals']
    expect([router.reloads, router.page.props.totals, router.unmounts]).toEqual([[only, only], 2, 0])
  })

  it('leaves out a scrolled list, and names it once', async () => {
    const { site, router } = await openInertia(3, { props: { feed: [] }, mergeProps: ['feed.data'] })
    await change(site)
    await change(site)
    const only = ['data', 'tidewire', 'errors']
    expect([router.reloads, router.page.props.data]).toEqual([[only, only], 3])
    expect(warningsAbout('the prop feed is not refreshed')).toHaveLength(1)
  })

  it('keeps validation errors, and stays live with them', async () => {
    const { site, router } = await openInertia()
    void router.visit({ method: 'post', errors: { title: 'short' } })
    await pass(2000)
    await change(site)
    expect([router.page.props.errors, site.tickets]).toEqual([{ title: 'short' }, ['t3']])
  })

  it.each([
    ['saved', {}, true],
    ['rejected', { title: 'short' }, false],
  ])('after a deployment, with text that was %s, reloads: %j, %s', async (_, errors, reloads) => {
    const { site, router } = await openInertia()
    leaveText('Buy')
    void router.visit({ method: 'post', data: { title: 'Buy' }, errors })
    await pass(2000)
    site.script = () => ({ status: 409 })
    await change(site)
    expect(vi.mocked(location.reload).mock.calls.length > 0).toBe(reloads)
  })
})
