/**
 * Records the timers, broadcast channels and page listeners that are created from now on. The
 * result ends them all, so that a client which one test file left open cannot disturb the next.
 */
export function trackLeftovers(): () => void {
  const cleanups: (() => void)[] = []

  function track<Result, Args>(owner: object, name: string, end: (result: Result, args: Args) => void): void {
    const original = Reflect.get(owner, name)
    const record = (result: unknown, args: unknown) => {
      cleanups.push(() => end(result as Result, args as Args))
      return result as object
    }
    const tracked = new Proxy(original, {
      apply: (target, self, args) => record(Reflect.apply(target, self, args), args),
      construct: (target, args, subclass) => record(Reflect.construct(target, args, subclass), args),
    })
    Reflect.set(owner, name, tracked)
    cleanups.push(() => Reflect.set(owner, name, original))
  }

  track(globalThis, 'setTimeout', (timer: number) => clearTimeout(timer))
  track(globalThis, 'setInterval', (timer: number) => clearInterval(timer))
  track(globalThis, 'BroadcastChannel', (channel: BroadcastChannel) => channel.close())
  const targets: EventTarget[] = typeof document === 'undefined' ? [] : [window, document]
  for (const target of targets) {
    track(target, 'addEventListener', (_, args: [string, EventListener]) => target.removeEventListener(...args))
  }
  return () => {
    for (const cleanup of cleanups) cleanup()
  }
}
