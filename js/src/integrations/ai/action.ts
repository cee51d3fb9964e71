/** Reads a page's request. Nothing in it is trusted, so only known members are taken from it. */
import { TidewireError } from '../../util/error.js'
import { changed } from './parts.js'
import { fileIdOf } from './stored.js'
import type { Action, Part, Question } from './types.js'

const MAX_DEPTH = 64
const ID = /^[\w-]{1,64}$/

type Members = Readonly<Record<string, unknown>>

export interface ChatRequest {
  readonly chat: string
  readonly action: Action
  readonly body: unknown
}

const invalid = (cause: string) => new TidewireError('BODY_INVALID', { cause })

export async function readRequest(request: Request, maxBytes: number): Promise<ChatRequest> {
  // Another site can send this type only after a preflight.
  if (request.method !== 'POST' || !/^application\/json\s*(;|$)/i.test(request.headers.get('content-type') ?? ''))
    throw invalid('the request must be a POST of application/json')
  const text = await readText(request, maxBytes)
  let parsed: unknown
  try {
    parsed = JSON.parse(text)
  } catch {
    throw invalid('the body is not JSON')
  }
  return parseRequest(parsed)
}

async function readText({ body }: Request, maxBytes: number): Promise<string> {
  const reader = body?.getReader()
  const decoder = new TextDecoder()
  let text = ''
  let bytes = 0
  for (let next = await reader?.read(); next && !next.done; next = await reader?.read()) {
    bytes += next.value.length
    if (bytes > maxBytes)
      throw new TidewireError('BODY_TOO_LARGE', { cause: `the body has more than ${maxBytes} bytes` })
    text += decoder.decode(next.value, { stream: true })
  }
  return text + decoder.decode()
}

export function parseRequest(value: unknown): ChatRequest {
  if (exceeds(value, MAX_DEPTH)) throw invalid(`the body is nested more than ${MAX_DEPTH} levels deep`)
  const request = objectOf(value, 'the body')
  const chat = checkChat(textOf(request, 'chat'))
  return { chat, action: parseAction(objectOf(request.action, 'action')), body: request.body }
}

/** Returns what a request for stored content asks for. */
export function parseFileRequest({ url }: Request): { readonly chat: string; readonly id: string } {
  const id = fileIdOf(url)
  if (!id) throw invalid("the request must be a POST of application/json, or a GET of a file's address")
  return { chat: checkChat(new URL(url).searchParams.get('tidewire-chat') ?? ''), id }
}

function checkChat(chat: string): string {
  if (!/^[^\0\p{Surrogate}]{1,128}$/u.test(chat)) throw invalid('chat must have 1 to 128 characters')
  return chat
}

const exceeds = (value: unknown, depth: number): boolean =>
  !!value && typeof value === 'object' && (!depth || Object.values(value).some((member) => exceeds(member, depth - 1)))

function objectOf(value: unknown, name: string): Members {
  if (!value || typeof value !== 'object' || Array.isArray(value)) throw invalid(`${name} must be an object`)
  return value as Members
}

function textOf(members: Members, name: string): string {
  const value = members[name]
  if (typeof value !== 'string') throw invalid(`${name} must be a string`)
  return value
}

const optionalText = (members: Members, name: string) => (members[name] == null ? undefined : textOf(members, name))

function idOf(members: Members, name: string): string {
  const id = textOf(members, name)
  if (!ID.test(id)) throw invalid(`${name} must have 1 to 64 letters, digits, _ and -`)
  return id
}

function parseAction(action: Members): Action {
  const type = textOf(action, 'type')
  const id = idOf(action, 'id')
  const stream = optionalText(action, 'stream') ?? null
  switch (type) {
    case 'send':
      return { type, id, question: parseQuestion(action.question) }
    case 'edit':
      return { type, id, stream, question: parseQuestion(action.question) }
    case 'regenerate':
    case 'retry':
      return { type, id, stream }
    case 'approve': {
      const approval = objectOf(action.approval, 'approval')
      if (typeof approval.approved !== 'boolean') throw invalid('approved must be true or false')
      const decision = { approved: approval.approved, reason: optionalText(approval, 'reason') }
      return { type, id, approval: changed({ id: textOf(approval, 'id') }, decision) }
    }
    case 'output': {
      const errorText = optionalText(action, 'errorText')
      return { type, id, stream, toolCallId: textOf(action, 'toolCallId'), output: action.output ?? null, errorText }
    }
    case 'claim':
    case 'release':
      return {
        type,
        id,
        stream,
        page: idOf(action, 'page'),
        calls: Array.isArray(action.calls) ? action.calls : undefined,
      }
    case 'stop':
    case 'settle':
    case 'remove':
      return { type, id }
    default:
      throw invalid(`the action "${type.slice(0, 32)}" is unknown`)
  }
}

function parseQuestion(value: unknown): Question {
  const { parts, metadata } = objectOf(value, 'question')
  if (!Array.isArray(parts) || !parts.length) throw invalid('a question needs a text or a file')
  return changed({ parts: parts.map((part) => parsePart(objectOf(part, 'a part'))) }, { metadata })
}

function parsePart(part: Members): Part {
  const type = textOf(part, 'type')
  if (type === 'text') {
    const text = textOf(part, 'text')
    if (!text.trim()) throw invalid('the text of a question is empty')
    return { type, text }
  }
  if (type !== 'file') throw invalid(`a question has only text and file parts, and not "${type.slice(0, 32)}"`)
  const url = textOf(part, 'url')
  const isAbsolute = /^(https?:|data:[^,]*,)/i.test(url) && URL.canParse(url)
  if (!isAbsolute && !fileIdOf(url)) throw invalid('url must be an http, https or data URL')
  return changed({ type, mediaType: textOf(part, 'mediaType'), url }, { filename: optionalText(part, 'filename') })
}
