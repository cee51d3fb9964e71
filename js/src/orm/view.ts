import type { Observable } from '../util/observable.js'
import { cached } from './codec.js'

/** Returns an observable whose states are translated. It inherits everything else. */
export function viewOf<State extends object, Source extends Observable<State>>(
  source: Source & Observable<State>,
  translate: (state: State) => State,
): Source {
  const states = new WeakMap<State, State>()
  const shown = (state: State) => cached(states, state, () => Object.freeze(translate(state)))
  const subscribe = (run: (state: State) => void, ...more: []) =>
    source.subscribe((state) => run(shown(state)), ...more)
  return Object.assign(Object.create(source), { getSnapshot: () => shown(source.getSnapshot()), subscribe })
}
