/**
 * Shows whether the user may read and edit a document. It opens the document as a Hocuspocus
 * provider does, so the answer is the real one, but it never syncs the content.
 */
import { make, write } from '../../web/dom.js'
import { adminList, poll } from './admin.js'
import { nameOf } from './declarations.js'
import { counted, showStatus, type View } from './view.js'

const TYPE_AUTH = 2
const AUTH_TOKEN = 0
const AUTH_DENIED = 1
const AUTH_GRANTED = 2

// That protocol has no place for a fix.
const FIX = 'Check that the row exists, and that the guard and the row guard allow this user.'

/** Encodes a string as its length, in groups of seven bits, and its UTF-8. */
function encode(text: string): number[] {
  const bytes = new TextEncoder().encode(text)
  const length: number[] = []
  let rest = bytes.length
  for (; rest > 127; rest >>= 7) length.push((rest & 127) | 128)
  return [...length, rest, ...bytes]
}

/** Returns the string at the start of the bytes, and the bytes that follow it. */
function decode(bytes: Uint8Array): [text: string, rest: Uint8Array] {
  const start = bytes.findIndex((byte) => byte < 128) + 1
  const end = start + bytes.subarray(0, start).reduceRight((length, byte) => length * 128 + (byte & 127), 0)
  return [new TextDecoder().decode(bytes.subarray(start, end)), bytes.subarray(end)]
}

export function viewDocument({ declaration, typed, body, token, key, signal }: View): void {
  const name = nameOf(declaration.name, typed)
  const access = make('p')
  const size = make('p', 'note')
  body.append(access, size)
  showStatus('loading')

  let state: 'opening' | 'open' | 'denied' | 'closed' = 'opening'
  const showSize = async () => {
    if (state !== 'open') return
    const path = `documents?limit=1&prefix=${encodeURIComponent(name)}`
    const [info] = (await adminList<{ name: string; bytes: number }>(path, key)) ?? []
    if (state === 'open' && info?.name === name) write(size, `Size: ${counted(info.bytes, 'byte')}`)
  }
  poll(showSize, signal)

  // This view never edits, so it passes for the newest editor.
  const url = new URL(`v1/hocuspocus?editor_version=${2 ** 31 - 1}`, location.href)
  const socket = new WebSocket(url.href.replace(/^http/, 'ws'))
  socket.binaryType = 'arraybuffer'
  signal.addEventListener('abort', () => socket.close())
  const onOpen = () => socket.send(new Uint8Array([...encode(name), TYPE_AUTH, AUTH_TOKEN, ...encode(token)]))
  const onMessage = ({ data }: MessageEvent<ArrayBuffer>) => {
    const [, message] = decode(new Uint8Array(data))
    const [type, step] = message
    if (type !== TYPE_AUTH) return
    const [text] = decode(message.subarray(2))
    if (step === AUTH_GRANTED) {
      state = 'open'
      showStatus('live')
      write(
        access,
        text === 'read-write' ? 'This user may read and edit it.' : 'This user may read it, but not edit it.',
      )
      void showSize()
    } else if (step === AUTH_DENIED) {
      state = 'denied'
      showStatus('refused', { code: 'TOPIC_FORBIDDEN', cause: text, fix: FIX })
      write(access, 'This user may neither read nor edit it.')
      write(size, '')
    }
  }
  const onClose = ({ reason }: CloseEvent) => {
    if (state === 'denied') return
    state = 'closed'
    showStatus('disconnected')
    write(access, `The connection was closed${reason && `: ${reason}`}. Select the document to open it again.`)
    write(size, '')
  }
  socket.addEventListener('open', onOpen, { signal })
  socket.addEventListener('message', onMessage, { signal })
  socket.addEventListener('close', onClose, { signal })
}
