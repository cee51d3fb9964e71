import { decode, PROTOCOL } from '../protocol/frames.js'

// Behind a proxy, finding a transport can take more than 6 s.
const TIMEOUT_MS = 8000

/** Asks the server for the identity of a new socket, and closes it. Undefined if that fails. */
export function identify(socket: WebSocket): Promise<string | undefined> {
  return new Promise((resolve) => {
    const end = (identity?: string) => {
      clearTimeout(timer)
      resolve(identity)
      socket.onclose = null
      socket.close(1000)
    }
    const timer = setTimeout(end, TIMEOUT_MS)
    socket.onopen = () => socket.send(JSON.stringify({ type: 'hello', protocol: PROTOCOL }))
    socket.onclose = () => end()
    socket.onmessage = ({ data }) => {
      const frame = decode(data)
      if (frame?.type === 'transport') return
      end(frame?.type === 'welcome' ? (frame.claims ?? frame.identity) : undefined)
    }
  })
}
