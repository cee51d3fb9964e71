import { createRoot } from 'react-dom/client'
import { byId } from '../../../../server/web/dom.js'
import { startTheme } from '../../../../server/web/theme.js'
import { ensureReply, signIn } from './backend.js'
import { Controls } from './controls.js'
import { Pane } from './pane.js'
import { Rule } from './rule.js'
import { connect } from './user.js'
import './style.css'

// A link such as /#lobby names a room.
if (location.hash) location.replace(`room.html${location.hash}`)

startTheme(byId('theme', HTMLButtonElement))
const root = createRoot(byId('app', HTMLElement))
try {
  const { project } = await signIn()
  await ensureReply()
  const ann = connect('ann', project)
  const bob = connect('bob', project)
  root.render(
    <>
      <Controls ann={ann} bob={bob} />
      <div className="columns">
        <Pane user={ann} />
        <Rule user={ann} />
        <Pane user={bob} />
      </div>
    </>,
  )
} catch (error) {
  root.render(<p role="alert">The demo could not start, so reload the page. {String(error)}</p>)
}
