// This declares what the client uses of React Native, so that building needs no copy of it.
declare module 'react-native' {
  export const AppState: {
    readonly currentState: string | null
    addEventListener(type: 'change', listener: (state: string) => void): { remove(): void }
  }
  export const Platform: { readonly OS: string }
}
