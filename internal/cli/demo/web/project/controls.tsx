import { useState } from 'react'
import { useLiveQuery } from 'tidewire/react'
import { runStatement, startReply } from './backend.js'
import { members } from './definitions.js'
import { sleep } from './network.js'
import { addTaskAs, type User } from './user.js'

const INTRODUCTION = 'Ann and Bob share a project, and each has a real client below. Remove Bob, and watch his screen.'
const REMOVED = 'Bob is no member of Ann’s project, so he gets nothing. Add him, and watch.'
const OFFLINE =
  'Bob’s network is cut, and his new task waits on his device. Edit his board or note, reload the page, and go online.'

/** The four things to try, and a line that says what has happened. */
export function Controls({ ann, bob }: { ann: User; bob: User }) {
  const { rows } = useLiveQuery(members(), { client: ann.client })
  const isRemoved = rows.length > 0 && !rows.some((member) => member.user_id === bob.id)
  const { isOffline } = bob.network
  const [report, setReport] = useState({ text: isOffline ? OFFLINE : '', code: '' })
  const [isBusy, setBusy] = useState(false)
  const say = (text: string, code = '') => setReport({ text, code })

  async function removeBob() {
    say('A new reply starts first, so that you see it cut off…')
    await startReply()
    await sleep(1400)
    const statement = await runStatement('remove-bob')
    if (isOffline) say('Bob is offline, so his device keeps what it has until he goes online.', statement)
    else say('This one statement took the rows, the reply, the note and the chat from Bob.', statement)
  }

  async function addBob() {
    say('Bob is a member again, and gets everything back without a reload.', await runStatement('add-bob'))
  }

  function goOffline() {
    bob.network.setOffline(true)
    addTaskAs(bob, 'Added offline')
    say(OFFLINE)
  }

  function goOnline() {
    bob.network.setOffline(false)
    say('Bob is back. The server checks each waiting write against the rule, and applies it at most once.')
  }

  async function writeFromOutside() {
    say('Another connection to the database ran this, and the members’ boards follow.', await runStatement('write'))
  }

  async function tryForbiddenWrite() {
    const write = addTaskAs(bob, 'Not allowed', 'done')
    if (isOffline) return say('Only an owner may add to Done. Bob’s task shows there until he goes online.')
    say(
      'Only an owner may add to Done. Bob tries, and sees his task at once. His request is delayed so that you can watch…',
    )
    bob.network.delayMs = 2000
    await write.accepted.catch((error: Error) =>
      say(
        'Only an owner may add to Done, so Bob’s task was rolled back. Ann never saw it. The server said:',
        error.message,
      ),
    )
    bob.network.delayMs = 0
  }

  async function run(action: () => unknown) {
    if (isBusy) return
    setBusy(true)
    try {
      await action()
    } catch (error) {
      say('That did not work. Is the demo still running?', String(error))
    }
    setBusy(false)
  }

  const button = (label: string, action: () => unknown) => (
    <button type="button" className="primary" aria-disabled={isBusy} onClick={() => run(action)}>
      {label}
    </button>
  )
  return (
    <section className="controls" aria-label="Things to try">
      <div>
        {isRemoved ? button('Add Bob', addBob) : button('Remove Bob', removeBob)}
        {isOffline ? button('Go online', goOnline) : button('Go offline', goOffline)}
        {button('Write from outside', writeFromOutside)}
        {button('Try a forbidden write', tryForbiddenWrite)}
      </div>
      <p role="status">
        {report.text || (isRemoved ? REMOVED : INTRODUCTION)} <code>{report.code}</code>
      </p>
    </section>
  )
}
