// The ways in which applications render a list of records.
//
// The oracle reads a page by classes that all rows share, so they tell the script nothing about a
// record. An `item` shows one task, with its `title` and perhaps its `age`. A control with `act`
// opens or deletes the task, and one with `save` sends the fields of its row or form.
import { COLUMNS, type Task } from './database.js'

/** A task as one response shows it. */
export interface Row extends Readonly<Task> {
  /** The position in the list, from 0. */
  readonly place: number
  /** The title, and on some pages a text such as "3 minutes ago". */
  readonly text: string
  /** A hidden field whose value differs in each response. */
  readonly token: string
}

export interface Template {
  readonly name: string
  /** The most tasks that the page shows. */
  readonly limit?: number
  readonly head?: string
  readonly hasColumns?: boolean
  row(row: Row): string
  /** Renders the list. `render` returns the rows of one column, or else all rows. */
  list(render: (column?: string) => string, token: string): string
}

const hidden = (name: string, value: number, more = '') =>
  `<input type="hidden" name="${name}" value="${value}"${more}>`
const keys = ({ id, version }: Row, more = '') => hidden('id', id, more) + hidden('version', version, more)
const note = (row: Row, more = '') => `<input type="text" name="note" aria-label="Note" value="${row.note}"${more}>`
const tick = ({ id }: Row, more = '') => `<input type="checkbox" name="picked" value="${id}"${more}>`
const openLink = ({ id }: Row) => `<a class="act" href="/tasks/${id}/open">Open</a>`
const deleteForm = ({ id, token }: Row) =>
  `<form method="post" action="/tasks/${id}/delete">${token}<button class="act">Delete</button></form>`
const cells = (...contents: string[]) => contents.map((content) => `<td>${content}</td>`).join('')
const table = (render: () => string) => `<table class="list"><tbody>${render()}</tbody></table>`
const bullets = (render: () => string) => `<ul class="list">${render()}</ul>`
const boxes = (render: () => string) => `<div class="list">${render()}</div>`
const SAVE = '<button class="save">Save</button>'
const EXPORT = '<button class="save">Export</button>'

export const TEMPLATES: readonly Template[] = [
  {
    name: 'a table with links',
    row: (row) => `<tr class="item">${cells(tick(row), row.text, openLink(row))}</tr>`,
    list: (render, token) => `<form method="post" action="/tasks/export">${token}${EXPORT}${table(render)}</form>`,
  },
  {
    name: 'rows with ids',
    row: (row) =>
      `<tr class="item" id="task-${row.id}">${cells(tick(row, ' form="bulk"'), row.text, deleteForm(row))}</tr>`,
    list: (render, token) =>
      `<form id="bulk" method="post" action="/tasks/export">${token}${EXPORT}</form>${table(render)}`,
  },
  {
    name: 'rows with ids by position',
    row: (row) => `<li class="item" id="row-${row.place}">${row.text}
      <form method="post" action="/tasks/${row.id}/save">${hidden('version', row.version)}${note(row)}${SAVE}</form>
      <form method="post" action="/tasks/delete">${hidden('pk', row.id)}<button class="act">Delete</button></form></li>`,
    list: bullets,
  },
  {
    name: 'rows without links',
    row: (row) => `<tr class="item">${cells('<input type="checkbox">', row.text, row.author)}</tr>`,
    list: table,
  },
  {
    name: 'rows that first link to an author and a project',
    row: (row) =>
      `<tr class="item">${cells(
        `<a href="/authors/${row.author}">${row.author}</a>`,
        `<a href="/projects/${row.project}">${row.project}</a>`,
        `<a href="/tasks/${row.id}/open">${row.text}</a>`,
        `<button type="button" class="act" data-task="${row.id}">Delete</button>`,
      )}</tr>`,
    list: table,
  },
  {
    name: 'cards',
    row: (row) => `<div class="item"><h3>${row.text}</h3>
      <form method="post" action="/tasks/${row.id}/save">${row.token}${hidden('version', row.version)}
        <textarea name="note" aria-label="Note">${row.note}</textarea>${SAVE}</form>${openLink(row)}</div>`,
    list: boxes,
  },
  {
    name: 'the one card of a review queue',
    limit: 1,
    row: (row) => `<div class="item"><a href="/help">Help</a><h3>${row.text}</h3>
      <form method="post" action="/tasks/save">${row.token}${keys(row)}${note(row)}${SAVE}
        <button class="act" formaction="/tasks/delete">Reject</button></form></div>`,
    list: boxes,
  },
  {
    name: 'a form in each row',
    row: (row) => `<li class="item">${row.text}
      <form method="post" action="/tasks/save">${row.token}${keys(row)}${note(row)}${SAVE}
        <button class="act" formaction="/tasks/delete">Delete</button></form></li>`,
    list: bullets,
  },
  {
    name: 'one form around all rows',
    row(row) {
      const prefix = `form-${row.place}`
      const key = (name: 'id' | 'version') => hidden(`${prefix}-${name}`, row[name], ` id="id_${prefix}-${name}"`)
      return `<tr class="item" id="${prefix}">${cells(
        key('id') + key('version') + row.text,
        `<input type="text" name="${prefix}-note" id="id_${prefix}-note" value="${row.note}">`,
        `<input type="checkbox" name="${prefix}-picked" id="id_${prefix}-picked">`,
        openLink(row),
      )}</tr>`
    },
    list: (render, token) => `<form method="post" action="/tasks/save">${token}${SAVE}${table(render)}</form>`,
  },
  {
    name: 'fields outside their form',
    row(row) {
      const owner = ` form="f${row.id}"`
      return `<tr class="item">${cells(
        row.text + keys(row, owner),
        note(row, owner),
        `<form id="f${row.id}" method="post" action="/tasks/save">${row.token}${SAVE}</form>`,
        deleteForm(row),
      )}</tr>`
    },
    list: table,
  },
  {
    name: 'rows that a script sends',
    row: (row) =>
      `<tr class="item">${cells(
        row.text + hidden('version', row.version),
        note(row),
        `<button type="button" class="save" data-task="${row.id}">Save</button>`,
        `<button type="button" class="act" data-task="${row.id}">Delete</button>`,
      )}</tr>`,
    list: table,
  },
  {
    name: 'buttons of htmx 2',
    head: '<script src="/lib/htmx-2.js"></script>',
    row: (row) =>
      `<tr class="item">${cells(
        row.text,
        `<button class="act" hx-delete="/tasks/${row.id}/delete" hx-target="closest tr" hx-swap="outerHTML">Delete</button>`,
      )}</tr>`,
    list: table,
  },
  {
    name: 'a board with columns',
    hasColumns: true,
    row: (row) => `<article class="item">${row.text}
      <form method="post" action="/tasks/${row.id}/save">${hidden('version', row.version)}${note(row)}${SAVE}</form>
      ${openLink(row)}</article>`,
    list(render) {
      const columns = COLUMNS.map((name) => `<section class="column"><h2>${name}</h2>${render(name)}</section>`)
      return `<div class="list board">${columns.join('')}</div>`
    },
  },
]

/**
 * All rows of a page have one size, so a row that moves puts a control where its like was. The list
 * keeps away from the window's top and bottom, where the notice may lie.
 */
export const STYLE = `<style>
  body { margin: 70px 8px 0; font: 11px monospace }
  h1, h2, h3 { margin: 0; font: inherit }
  ul { margin: 0; padding: 0 }
  .item { height: 30px; white-space: nowrap }
  .item:not(tr), .item form, .board { display: flex; align-items: center; gap: 4px }
  .board { align-items: start }
  .column { width: 255px }
  .title, .age { display: inline-block; width: 50px; overflow: hidden }
  .badge { position: absolute; left: 0; pointer-events: none }
  td { min-width: 50px }
  [type=text], textarea { width: 70px; height: 16px; padding: 0; font: inherit; resize: none }
  button { padding: 0; font: inherit }
</style>`
