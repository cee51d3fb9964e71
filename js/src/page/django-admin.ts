// Keeps the selection of rows working in the lists of Django's admin.
//
// At load, Django's admin/js/actions.js calls `window.Actions` with the rows' checkboxes. That
// function keeps the list, and adds listeners to the table, the buttons and the links that it
// finds. So it misses a row that arrives later, and all of a table that was empty: "select all"
// would tick 8 of 10 rows. When a merge has changed those controls, this module removes Django's
// listeners and calls the function again, which leaves the list as a reload would.

/** The global that admin/js/actions.js defines, in Django 3.2 and later. */
interface AdminWindow {
  Actions?: (checkboxes: NodeListOf<Element>, ...options: unknown[]) => void
}

type ListenerArguments = Parameters<EventTarget['addEventListener']>

const CHECKBOXES = 'tr input.action-select'
/** Everything that `Actions` keeps or listens to is one of these, or is replaced with them. */
const CONTROLS = '#changelist-form :is(.action-select,.actions a,[type=submit])'

/**
 * Makes the counter, "select all" and ranges cover the rows that an admin's list shows after each
 * merge. It changes nothing on other pages. Call it while the document is being parsed.
 */
export function adaptDjangoAdmin(): void {
  document.addEventListener('readystatechange', () => {
    const admin = window as AdminWindow
    const actions = admin.Actions
    // In this state, Django has defined the function, and waits for DOMContentLoaded to call it.
    if (document.readyState !== 'interactive' || !actions || !document.querySelector('#changelist-form')) return

    const removers: (() => void)[] = []
    const bind: typeof actions = (...args) => recordListeners(() => actions(...args), removers)
    admin.Actions = bind

    let bound = document.querySelectorAll(CONTROLS)
    document.addEventListener('tidewire:morph', () => {
      const shown = document.querySelectorAll(CONTROLS)
      // A merge leaves an edited form alone. Its listeners must stay, because they remember to warn
      // of unsaved changes before an action.
      if (shown.length === bound.length && [...shown].every((control, i) => control === bound[i])) return
      bound = shown
      for (const remove of removers.splice(0)) remove()
      const checkboxes = document.querySelectorAll(CHECKBOXES)
      // If the first rows have arrived during the request, the response lacks the actions.
      if (checkboxes.length && document.querySelector('#changelist-form [name=index]')) bind(checkboxes)
    })
  })
}

/** Calls `run`, and appends to `removers` a function for each listener that it adds. */
function recordListeners(run: () => void, removers: (() => void)[]): void {
  const { prototype } = EventTarget
  const add = prototype.addEventListener
  prototype.addEventListener = function (this: EventTarget, ...args: ListenerArguments) {
    add.apply(this, args)
    removers.push(() => this.removeEventListener(...args))
  }
  try {
    run()
  } finally {
    prototype.addEventListener = add
  }
}
