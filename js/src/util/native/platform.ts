/**
 * The form of `../platform.ts` for React Native. The state `inactive` is ignored, because iOS also
 * reports it for the app switcher.
 */
import { AppState, Platform as System } from 'react-native'
import type * as Platform from '../platform.js'

export const IS_NATIVE: typeof Platform.IS_NATIVE = true

export const isAndroid: typeof Platform.isAndroid = () => {
  // Metro would replace `System.OS` with a constant, and the tests run one bundle as both systems.
  const { OS } = System
  return OS === 'android'
}

export const hasOneUser: typeof Platform.hasOneUser = () => true

// React Native has these globals only if the application installs them.
export const deviceStorage: typeof Platform.deviceStorage = () => localStorage

export const tabStorage: typeof Platform.tabStorage = () => sessionStorage

export const isHidden: typeof Platform.isHidden = () => AppState.currentState === 'background'

function onState(wanted: 'active' | 'background', listener: () => void): () => void {
  const subscription = AppState.addEventListener('change', (state) => {
    if (state === wanted) listener()
  })
  return () => subscription.remove()
}

// The system may have cut the socket even in a short absence. `online` always probes it.
export const onWake: typeof Platform.onWake = (listener) => onState('active', () => listener('online'))

export const onVisibilityChange: typeof Platform.onVisibilityChange = (listener) => {
  onState('active', listener)
  onState('background', listener)
}

export const onLeave: typeof Platform.onLeave = (listener) => onState('background', listener)

// In older versions of React Native, signals have no reason.
export const abortReason: typeof Platform.abortReason = (signal) =>
  signal?.reason ?? Object.assign(new Error('The operation was aborted'), { name: 'AbortError' })

// Expo replaces fetch with one whose responses are of another class than the global Response.
export const isResponse: typeof Platform.isResponse = (value): value is Response =>
  typeof (value as Partial<Response> | undefined)?.json === 'function' && 'ok' in (value as object)
