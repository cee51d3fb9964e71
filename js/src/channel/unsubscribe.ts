import type { Context, Subscriber } from '../subscription/context.js'

/**
 * Calls `done` when the server confirms that a channel's subscription has ended, or when the
 * connection ends. The result ends the wait early, which must precede the next subscription.
 */
export function whenUnsubscribed(context: Context, channel: string, done: () => void): () => void {
  const waiter: Subscriber = {
    onFrame(frame) {
      if (frame.type === 'unsubscribed') end()
    },
    onConnect() {},
    onDisconnect: end,
  }
  function end(): void {
    context.detach(channel, waiter)
    done()
  }
  context.attach(channel, waiter)
  return end
}
