import { byId, make } from '../../web/dom.js'
import { copyButton } from './copy.js'

export interface Snippet {
  readonly name: string
  readonly file: string
  readonly text: string
}

/** Shows the programs as tabs. What was filled in stands out. */
export function showSnippets(snippets: readonly Snippet[], filled: readonly string[], prefix = ''): void {
  const tabs = byId(`${prefix}tabs`, HTMLElement)
  const panel = byId(`${prefix}code`, HTMLPreElement)
  const before = tabs.querySelector('[aria-selected=true]')?.textContent
  let text = ''
  const buttons = snippets.map((snippet, i) => {
    const button = make('button', '', snippet.name)
    button.type = 'button'
    button.id = `${prefix}tab-${i}`
    button.setAttribute('role', 'tab')
    button.setAttribute('aria-controls', panel.id)
    button.addEventListener('click', () => select(i))
    return button
  })
  const select = (chosen: number) => {
    buttons.forEach((button, i) => {
      button.setAttribute('aria-selected', String(i === chosen))
      button.tabIndex = i === chosen ? 0 : -1
    })
    panel.setAttribute('aria-labelledby', `${prefix}tab-${chosen}`)
    text = snippets[chosen]?.text ?? ''
    panel.replaceChildren(...marked(text, filled))
  }
  tabs.onkeydown = ({ key }) => {
    const step = { ArrowRight: 1, ArrowLeft: -1 }[key]
    if (!step) return
    const now = buttons.findIndex((button) => button.tabIndex === 0)
    const next = (now + step + buttons.length) % buttons.length
    select(next)
    buttons[next]?.focus()
  }
  tabs.replaceChildren(...buttons)
  byId(`${prefix}snippet`, HTMLElement).replaceChildren(panel, copyButton(() => text, 'the program'))
  select(Math.max(0, snippets.findIndex(({ name }) => name === before)))
}

/** The text with its first comment muted, and what was filled in set off. */
function marked(text: string, filled: readonly string[]): Node[] {
  const [first = '', ...rest] = text.split('\n')
  const comment = /^(<!--|\/\/|#|<\?php \/\/)/.test(first)
  const nodes: Node[] = comment ? [make('i', '', `${first}\n`)] : []
  let code = comment ? rest.join('\n') : text
  while (code) {
    const next = filled.map((value) => ({ value, at: code.indexOf(value) })).filter(({ at }) => at >= 0).sort((a, b) => a.at - b.at)[0]
    nodes.push(document.createTextNode(next ? code.slice(0, next.at) : code))
    if (next) nodes.push(make('b', '', next.value))
    code = next ? code.slice(next.at + next.value.length) : ''
  }
  return nodes
}
