/** The start page of a configuration that declares something: its list, and the selected entry. */
import { byId, make, write } from '../../web/dom.js'
import { type Application, type Declaration, inputsOf } from './declarations.js'
import { showRejections } from './rejections.js'
import { recall, remember } from './remembered.js'
import { createClient } from './tidewire.js'
import { hasChosenUser, onUserChange, showUser, userToken } from './user.js'
import { showStatus, type View } from './view.js'
import { viewChannel } from './view-channel.js'
import { viewDocument } from './view-document.js'
import { runMutation } from './view-mutation.js'
import { viewQuery } from './view-query.js'
import { viewStream } from './view-stream.js'

interface Secrets {
  readonly key: string
  /** The start page's own. */
  readonly token: string
}

const KINDS = {
  query: { one: 'Query', many: 'Queries', show: viewQuery },
  mutation: { one: 'Mutation', many: 'Mutations', show: runMutation },
  channel: { one: 'Channel', many: 'Channels', show: viewChannel },
  stream: { one: 'Stream', many: 'Streams', show: viewStream },
  document: { one: 'Document', many: 'Documents', show: viewDocument },
}

const form = byId('view-inputs', HTMLFormElement)
const body = byId('view', HTMLElement)
const idOf = ({ kind, name }: Declaration) => `${kind} ${name}`

let secrets: Secrets
let application: Application | undefined
let selected: Declaration | undefined
let viewing = new AbortController()
let polling = new AbortController()

onUserChange(() => open())
form.addEventListener('submit', (event) => {
  event.preventDefault()
  const isWriting = byId('view-status', HTMLElement).dataset['status'] === 'running'
  if (!isWriting) open('submitted')
})
// The second click of a double click would write again, or replace the result by a rejection.
form.addEventListener('click', (event) => {
  if (event.detail > 1 && event.target instanceof HTMLButtonElement) event.preventDefault()
})

/** Shows the application, if there is one. */
export function showApplication(next: Application | undefined, nextSecrets: Secrets): void {
  application = next
  secrets = nextSecrets
  polling.abort()
  viewing.abort()
  if (!application) return
  polling = new AbortController()
  showRejections(secrets.key, polling.signal)
  showList(application.declarations)
}

function showList(declarations: readonly Declaration[]): void {
  const list = byId('declared', HTMLElement)
  const buttons = new Map<Declaration, HTMLElement>()
  const select = (declaration: Declaration | undefined) => {
    selected = declaration
    for (const [other, button] of buttons) button.setAttribute('aria-pressed', String(other === declaration))
    byId('view-card', HTMLElement).hidden = !declaration
    if (declaration) showHeader(declaration)
    open()
  }
  list.replaceChildren()
  for (const [kind, { many }] of Object.entries(KINDS)) {
    const members = declarations.filter((declaration) => declaration.kind === kind)
    if (members.length) list.append(make('h3', '', many))
    for (const declaration of members) {
      const button = list.appendChild(make('button', '', declaration.name))
      buttons.set(declaration, button)
      button.addEventListener('click', () => {
        remember('selected', idOf(declaration))
        select(declaration)
      })
    }
  }
  if (!declarations.length)
    list.append(make('p', 'skipped', 'No queries, mutations, channels, streams or documents are declared.'))
  select(declarations.find((declaration) => idOf(declaration) === recall('selected')) ?? declarations[0])
}

/** Shows a declaration's name, its rules and the fields for its inputs. */
function showHeader(declaration: Declaration): void {
  const { kind, name, guard, entity, rules = [] } = declaration
  write(byId('view-title', HTMLElement), KINDS[kind].one)
  write(byId('view-name', HTMLElement), name)
  const rows = entity ? ` · ${kind === 'query' ? 'Entity' : 'Row guard'}: ${entity}` : ''
  write(byId('view-rules', HTMLElement), [`Guard: ${guard}${rows}`, ...rules].join('\n'))
  const labels = inputsOf(declaration).map((input) => {
    const label = make('label', '', input.optional ? `${input.name} (optional)` : input.name)
    const field = label.appendChild(make('input'))
    const item = `${idOf(declaration)} ${input.name}`
    field.dataset['input'] = input.name
    field.placeholder = input.list ? `${input.type}, ${input.type}, …` : input.type
    field.autocapitalize = 'off'
    field.value = recall(item)
    field.addEventListener('input', () => remember(item, field.value))
    return label
  })
  form.replaceChildren(...labels)
  if (kind === 'mutation') form.append(make('button', 'primary', 'Run'))
  else if (labels.length) form.append(make('button', '', 'Show'))
}

/** Returns what to do first, if a visitor who has chosen no user would only see a rejection. */
function adviceBefore({ guard, kind }: Declaration): string | undefined {
  if (hasChosenUser() || guard === 'public' || guard === 'true') return undefined
  if (guard === 'false') return `This ${kind} is closed. Change its guard to authenticated, then enter a user id above.`
  return `Enter a user id under “View as” to see this ${kind} as that user.`
}

/**
 * Opens the selected declaration as the chosen user, on a connection of its own. A mutation runs
 * only when its form is submitted.
 */
function open(cause?: 'submitted'): void {
  viewing.abort()
  viewing = new AbortController()
  showUser(application?.anonymous ?? false)
  body.replaceChildren()
  showStatus('')
  if (!selected) return
  if (selected.kind === 'mutation' && !cause) {
    body.append(make('p', 'note', 'Run writes to your database as this user, if the rules allow it.'))
    return
  }
  const advice = cause ? undefined : adviceBefore(selected)
  if (advice) {
    body.append(make('p', 'note', advice))
    return
  }
  const fields = Array.from(form.querySelectorAll('input'))
  const typed = Object.fromEntries(fields.map((field) => [field.dataset['input'] ?? '', field.value]))
  const missing = inputsOf(selected).filter(({ name, optional }) => !optional && !typed[name])
  if (missing.length) {
    body.append(make('p', 'note', `Enter a value for ${missing.map(({ name }) => name).join(', ')}.`))
    return
  }
  const token = userToken(secrets.token)
  const client = createClient({ token })
  const view: View = { declaration: selected, typed, body, signal: viewing.signal, client, token, key: secrets.key }
  void KINDS[selected.kind].show(view)
  // This comes last, so that the view has stopped listening when the client closes.
  view.signal.addEventListener('abort', () => client.close())
}
