import { setTimeout as sleep } from 'node:timers/promises'
import type { Browser, Page } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { launch, record, troubles } from './browser.js'
import { until } from './server.js'
import { pack, Starter } from './starter.js'

const items = (page: Page, list: 'ul' | 'ol') => page.locator(`${list} li`).allInnerTexts()

// Each is installed and built, which takes half a minute or more.
const starters = ['next', 'nuxt', 'sveltekit', 'solidstart', 'react-router']

describe('the starters, with the package as it is published', () => {
  let browser: Browser
  let packed: string
  beforeAll(async () => {
    packed = pack()
    browser = await launch()
  })
  afterAll(() => browser?.close())

  describe.each(starters)('%s', (name) => {
    let starter: Starter
    beforeAll(async () => {
      starter = await Starter.start(name, packed)
      await starter.publish('before')
    }, 600_000)
    afterAll(() => starter?.stop())

    // Shows K26.
    it.runIf(name === 'next')('a list that streams in late goes on in the browser without a hole, a repetition or an error', async () => {
      const page = await browser.newPage()
      const wrong = troubles(page)
      const log = record(page)
      let connected = false
      starter.meanwhile = async () => {
        // The list comes after the client has connected, and when it is not the newest any more.
        await until('the client', () => log.received.some(({ type }) => type === 'presence'))
        connected = true
        await starter.publish('meanwhile')
        starter.write('Buy rope')
        await sleep(300)
      }
      await page.goto(starter.url)
      await expect.poll(() => items(page, 'ol')).toEqual(['Mend the nets', 'Paint the bow', 'Buy rope'])
      expect(connected).toBe(true)
      await expect.poll(() => items(page, 'ul')).toEqual(['before', 'meanwhile'])
      expect(log.received.filter(({ type }) => type === 'snapshot')).toEqual([])
      expect(wrong).toEqual([])
      await page.close()
      starter.meanwhile = async () => {}
    })

    // Shows K27.
    it('shows a chat and a live list, from the server and then in the browser', async () => {
      const html = await (await fetch(starter.url)).text()
      for (const text of ['before', 'Mend the nets', 'Paint the bow']) expect(html).toContain(text)

      const pages = [await browser.newPage(), await browser.newPage()] as const
      const wrong = pages.map(troubles)
      for (const page of pages) await page.goto(starter.url)
      await expect.poll(() => pages[0].locator('p').innerText()).toBe('Here: Guest, Guest')
      await pages[0].fill('input', 'hello')
      await pages[0].press('input', 'Enter')
      starter.write('Chart the shoal')
      for (const page of pages) {
        await expect.poll(async () => (await items(page, 'ul')).at(-1)).toBe('hello')
        await expect.poll(async () => (await items(page, 'ol')).at(-1)).toBe('Chart the shoal')
        expect((await items(page, 'ul'))[0]).toBe('before')
        expect((await items(page, 'ol')).slice(0, 2)).toEqual(['Mend the nets', 'Paint the bow'])
      }
      expect(wrong).toEqual([[], []])
      for (const page of pages) await page.close()
    })

    it('writes with useMutation', async () => {
      const page = await browser.newPage()
      const wrong = troubles(page)
      await page.goto(starter.url)
      // A row that the server did not render shows that the list and its button have hydrated.
      starter.write('Coil the lines')
      await expect.poll(async () => (await items(page, 'ol')).at(-1)).toBe('Coil the lines')
      await page.getByRole('button', { name: 'Add a card' }).click()
      await expect.poll(async () => (await items(page, 'ol')).at(-1)).toBe('New card')
      expect(starter.titles().filter((title) => title === 'New card')).toHaveLength(1)
      expect(wrong).toEqual([])
      await page.close()
    })
  })
})
