/** Chooses what a model sees of the earlier rows of a chat. */
import { abridge, isBulky } from './abridge.js'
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

/**
 * Returns how many of the first exchanges may hold what the model no longer accepts, such as a link
 * that has expired. The sign is that two small questions in a row were rejected after them.
 */
function countSuspects(exchanges: readonly Exchange[]): number {
  let suspects = 0
  let rejections = 0
  for (const [index, exchange] of exchanges.entries()) {
    if (!exchange.reply) continue
    if (!wasRejected(exchange)) rejections = 0
    else if (!partsOf(exchange.question.message).some(isBulky)) rejections++
    if (rejections >= 2) suspects = index
  }
  return suspects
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
