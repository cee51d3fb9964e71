/** Chooses what a model sees of the earlier rows of a chat. */
import { abridge, isBulky } from './abridge.js'
import { isDataUrl } from './file-response.js'
import { isFile, isOutput, isReasoning, partsOf, withParts } from './parts.js'
import { isPlain, questionIdOf, replyIdOf } from './rows.js'
import { settledParts } from './steps.js'
import { storedOf } from './stored.js'
import type { ChatMessage, ChatRow, Part } from './types.js'

/** A question with its reply, or a plain message. */
interface Exchange {
  readonly question: ChatRow
  readonly reply: ChatRow | undefined
}

/** A reply whose question has not been loaded is left out, so a history begins with a user. */
function exchangesOf(rows: readonly ChatRow[]): Exchange[] {
  const isReply = (row: ChatRow) => !isPlain(row) && questionIdOf(row.id) !== row.id
  const replies = new Map(rows.filter(isReply).map((row) => [row.id, row]))
  return rows.filter((row) => !isReply(row)).map((row) => ({ question: row, reply: replies.get(replyIdOf(row.id)) }))
}

/** Whether the model has failed before it wrote anything, as it does if it rejects a request. */
function wasRejected({ reply }: Exchange): boolean {
  return reply?.status === 'failed' && !partsOf(reply.message).some((part) => isOutput(part) || isReasoning(part))
}

const isLink = (part: Part): boolean => isFile(part) && !storedOf(part) && !isDataUrl(String(part.url))

const hasLink = ({ question }: Exchange): boolean => partsOf(question.message).some(isLink)

/**
 * Whether the model accepts the files and large parts of a history. Its rejection of them looks
 * like an outage, and only the answers to later questions tell the two apart:
 *
 * - `accepted` becomes `doubted` after a rejection, and `withheld` after a second one in a row.
 * - `withheld` becomes `offered` after an answer: the next question has all parts again.
 * - `offered` becomes `accepted` after an answer. After a rejection, the parts stay out for good.
 */
type Acceptance = 'accepted' | 'doubted' | 'withheld' | 'offered'

/** Returns how many of the first exchanges may hold what the model does not accept. */
function countSuspects(exchanges: readonly Exchange[]): number {
  let acceptance = 'accepted' as Acceptance
  let lasting = 0
  for (const [index, exchange] of exchanges.entries()) {
    if (!exchange.reply) continue
    if (!wasRejected(exchange)) {
      acceptance = acceptance === 'withheld' ? 'offered' : 'accepted'
      continue
    }
    // A large question explains its own rejection.
    if (partsOf(exchange.question.message).some(isBulky)) continue
    // Links expire so often that they are not offered again.
    const mayHaveExpired = acceptance === 'doubted' && exchanges.slice(lasting, index).some(hasLink)
    if (acceptance === 'offered' || mayHaveExpired) {
      lasting = index
      acceptance = 'accepted'
    } else {
      acceptance = acceptance === 'accepted' ? 'doubted' : 'withheld'
    }
  }
  return acceptance === 'withheld' ? exchanges.length : lasting
}

function messagesOf({ question, reply }: Exchange): ChatMessage[] {
  const messages = reply ? [question.message, withParts(reply.message, settledParts(reply))] : [question.message]
  return messages.filter(({ parts }) => parts.some(({ type }) => type !== 'step-start'))
}

/** The bytes of a file say little about its tokens, so they do not count. */
const lengthOfPart = (part: Part): number =>
  isFile(part) ? 0 : JSON.stringify(part).length + (storedOf(part)?.length ?? 0)

const lengthOf = (messages: readonly ChatMessage[]): number =>
  messages.flatMap(partsOf).reduce((sum, part) => sum + lengthOfPart(part), 0)

/** Returns the messages of the newest turns that together have at most `maxLength` characters. */
export function historyOf(rows: readonly ChatRow[], maxLength = Number.POSITIVE_INFINITY): ChatMessage[] {
  const exchanges = exchangesOf(rows)
  const suspects = countSuspects(exchanges)
  const turns: ChatMessage[][] = []
  let room = maxLength
  for (const [index, exchange] of [...exchanges.entries()].reverse()) {
    let messages = messagesOf(exchange)
    if (index < suspects || wasRejected(exchange) || lengthOf(messages) > room) messages = messages.map(abridge)
    room -= lengthOf(messages)
    if (room < 0) break
    turns.push(messages)
  }
  return turns.reverse().flat()
}
