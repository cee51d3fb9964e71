// A string that may lack its end, punctuation, or a number or keyword.
const TOKEN = /"(?:[^"\\]|\\.)*("?)|[{}[\],:]|[^\s{}[\],:"\\]+/gs

/**
 * Returns what the beginning of a JSON text says so far, or undefined if that is nothing. A string
 * that has begun counts, and a member without a value does not.
 */
export function parsePartial(text: string): unknown {
  // `closers` ends what is open, and `whole` is the longest valid text that is known.
  let closers = ''
  let expectsKey = false
  let whole = { end: 0, suffix: '' }
  for (const { 0: token, 1: quote, index } of text.matchAll(TOKEN)) {
    let end = index + token.length
    let suffix = ''
    if (token === '{' || token === '[') {
      closers = (token === '{' ? '}' : ']') + closers
      expectsKey = token === '{'
    } else if (token === '}' || token === ']') {
      closers = closers.slice(1)
      expectsKey = false
    } else if (token === ',' || token === ':') {
      expectsKey = token === ',' && closers.startsWith('}')
      continue
    } else if (expectsKey) continue
    else if (quote === '') {
      end -= /(?<!\\)(?:\\\\)*(\\u[\da-f]{0,3})$/i.exec(token.slice(-64))?.[1]?.length ?? 0
      suffix = '"'
    } else if (quote === undefined && parse(token) === undefined) break
    whole = { end, suffix: suffix + closers }
  }
  return parse(text.slice(0, whole.end) + whole.suffix)
}

function parse(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}
