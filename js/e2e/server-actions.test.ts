import type { Browser } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { launch } from './browser.js'
import { pack, Starter } from './starter.js'

const actions = `'use server'
import { redirect } from 'next/navigation'

export async function askAction(text: string) {
  if (text === 'leave') redirect('/elsewhere')
  return text ? { text } : { error: 'EMPTY' }
}

export async function formAction(form: FormData) {
  if (form.get('text') === 'throw') throw new Error('no mail')
  return askAction(String(form.get('text')))
}
`

// The page makes a write and a second one behind it, and stores their outcomes.
const page = `'use client'
import { createClient, defineMutation, TidewireError } from 'tidewire'
import { local } from 'tidewire/local'
import { askAction } from './actions'

let calls = 0
async function send({ text }: { text: string }) {
  calls++
  const result = await askAction(text)
  if (result.error) throw new TidewireError('MUTATION_REFUSED', { reason: result.error })
  return result.text
}
const ask = defineMutation('ask', { send, once: false })
const askAndLeave = defineMutation('askAndLeave', { send, once: false, redirect: 'success' })

async function run() {
  const query = new URLSearchParams(location.search)
  const withLocal = query.get('local') === 'true'
  const url = process.env.NEXT_PUBLIC_TIDEWIRE_URL ?? ''
  const client = createClient({ url, local: withLocal ? local() : undefined })
  const mutation = query.get('success') === 'true' ? askAndLeave : ask
  const writes = [mutation({ text: query.get('text') ?? '' }), ask({ text: 'next' })]
  const outcomes = await Promise.all(
    writes.map((write) => client.mutate(write).accepted.catch((error) => error.code + ' ' + error.reason)),
  )
  const failed = withLocal ? local.outbox(client).getSnapshot().failed.map(({ input }) => input) : []
  sessionStorage.setItem('report', JSON.stringify({ outcomes, calls, failed }))
}

export default function Page() {
  return <button onClick={run} ref={(button) => button?.setAttribute('id', 'hydrated')}>Ask</button>
}
`

// The page passes a form to an action that is called once, and stores the outcome.
const oncePage = `'use client'
import { createClient, defineMutation } from 'tidewire'
import { local } from 'tidewire/local'
import { useMutation } from 'tidewire/react'
import { formAction } from '../ask/actions'

const withLocal = globalThis.location?.search === '?true'
createClient({ url: process.env.NEXT_PUBLIC_TIDEWIRE_URL ?? '', local: withLocal ? local() : undefined })
const ask = defineMutation('ask', { send: (form: FormData) => formAction(form), redirect: 'success' })

export default function Page() {
  const write = useMutation(ask)
  async function submit(form: FormData) {
    const outcome = await write(form).accepted.catch((error) => ({ hasDigest: !!error.digest }))
    sessionStorage.setItem('report', JSON.stringify([outcome]))
  }
  return <form action={submit} ref={(form) => form?.setAttribute('id', 'hydrated')}><input name="text" /></form>
}
`

let browser: Browser
let starter: Starter

beforeAll(async () => {
  starter = await Starter.start('next', pack(), {
    'app/ask/actions.ts': actions,
    'app/ask/page.tsx': page,
    'app/once/page.tsx': oncePage,
    'app/elsewhere/page.tsx': 'export default function Page() { return <h1>Elsewhere</h1> }',
  })
  browser = await launch()
}, 600_000)

afterAll(async () => {
  await browser?.close()
  await starter?.stop()
})

describe.each([false, true])('a Next.js server action in send (local: %s)', (local) => {
  it.each([
    { name: 'rejects a write', text: '', success: false, outcome: 'MUTATION_REFUSED EMPTY' },
    { name: 'redirects, which fails it', text: 'leave', success: false, outcome: 'MUTATION_STALLED REDIRECTED' },
    { name: 'redirects, which is success', text: 'leave', success: true, outcome: null },
  ])('$name', async ({ text, success, outcome }) => {
    const tab = await browser.newPage()
    await tab.goto(`${starter.url}/ask?local=${local}&success=${success}&text=${text}`)
    await tab.click('#hydrated')
    const report = async () => JSON.parse(await tab.evaluate(() => sessionStorage.getItem('report') ?? 'null'))
    await expect.poll(report).toEqual({
      outcomes: [outcome, 'next'],
      calls: 2,
      failed: local && outcome ? [{ text }] : [],
    })
    await expect.poll(() => new URL(tab.url()).pathname).toBe(text ? '/elsewhere' : '/ask')
    await tab.close()
  })
})

describe.each([false, true])('a Next.js server action with once (local: %s)', (local) => {
  it.each([
    { name: 'gets a form, and returns its result', text: 'hi', outcome: { text: 'hi' } },
    { name: 'throws to the caller', text: 'throw', outcome: { hasDigest: true } },
    { name: 'redirects', text: 'leave', outcome: null },
  ])('$name, in one request', async ({ text, outcome }) => {
    const tab = await browser.newPage()
    let requests = 0
    tab.on('request', (request) => {
      if (request.headers()['next-action']) requests++
    })
    await tab.goto(`${starter.url}/once?${local}`)
    await tab.locator('#hydrated input').fill(text)
    await tab.keyboard.press('Enter')
    await expect.poll(() => tab.evaluate(() => sessionStorage.getItem('report'))).toBe(JSON.stringify([outcome]))
    expect(requests).toBe(1)
    await tab.close()
  })
})
