/** This takes the place of `index.ts` where React's server components run. */
import { cache } from 'react'
import { contextOf, urlOf } from './context.js'
import { type LiveEndpoints, type LiveEndpointsOptions, liveEndpoints as withoutRenders } from './index.js'
import { Recording } from './recording.js'

/** Also keeps a recording for each render, which gets the statements outside `track`. */
export function liveEndpoints(options: LiveEndpointsOptions = {}): LiveEndpoints {
  const { renders } = contextOf(urlOf(options))
  if (!renders.has(cache)) {
    const cached = cache(() => new Recording(undefined))
    renders.set(cache, () => {
      const recording = cached()
      // Outside a render, `cache` keeps nothing.
      return recording === cached() ? recording : undefined
    })
  }
  return withoutRenders(options)
}
