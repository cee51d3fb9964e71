// Makes the pictures that the site and the manual show. Run the test with TIDEWIRE_SCREENSHOTS set
// to a folder, shrink the results with `pngquant --ext .png --force 64`, and copy them into place.
import { join } from 'node:path'
import type { Browser, Page } from 'playwright-core'

/** The folder for the pictures. Without it, the tests make none. */
export const PICTURES = process.env.TIDEWIRE_SCREENSHOTS

/** The option of a page whose pictures stay sharp on a dense screen. */
export const SHARP = { deviceScaleFactor: 2 }

const FRAMES = `
  main { display: flex; gap: 20px; width: max-content; font: bold 14px system-ui; }
  figure { margin: 0; overflow: hidden; border: 1px solid #7d9599; border-radius: 10px; }
  figcaption { padding: 8px 24px; background: #0b5c66; color: white; }
  img { display: block; }`

/** Saves one picture of several pages side by side, each in a frame with its title. */
export async function saveWindows(browser: Browser, name: string, windows: Record<string, Page>): Promise<void> {
  if (!PICTURES) return
  let figures = ''
  for (const [title, page] of Object.entries(windows)) {
    const source = `data:image/png;base64,${(await page.screenshot()).toString('base64')}`
    figures += `<figure><figcaption>${title}</figcaption><img width="${page.viewportSize()?.width}" src="${source}"></figure>`
  }
  const sheet = await browser.newPage(SHARP)
  await sheet.setContent(`<style>${FRAMES}</style><main>${figures}</main>`)
  await sheet.locator('main').screenshot({ path: join(PICTURES, name), omitBackground: true })
  await sheet.close()
}
