import { make } from '../../web/dom.js'

/** A button that copies a text, and says so. */
export function copyButton(text: () => string, what: string, className = ''): HTMLButtonElement {
  const button = make('button', className, 'Copy')
  button.type = 'button'
  const say = (word: string) => {
    button.textContent = word
    button.setAttribute('aria-label', `${word} ${what}`)
  }
  say('Copy')
  let timer: ReturnType<typeof setTimeout> | undefined
  button.addEventListener('click', async () => {
    say((await copy(text())) ? 'Copied' : 'Could not copy')
    clearTimeout(timer)
    timer = setTimeout(() => say('Copy'), 1500)
  })
  return button
}

/** Browsers have no clipboard for pages of plain HTTP, but those of localhost. */
async function copy(text: string): Promise<boolean> {
  try {
    await navigator.clipboard.writeText(text)
    return true
  } catch {
    const area = make('textarea')
    area.value = text
    document.body.append(area)
    const before = document.activeElement
    area.select()
    const copied = document.execCommand('copy')
    area.remove()
    if (before instanceof HTMLElement) before.focus()
    return copied
  }
}
