/** The one text of a JSON value (RFC 8785): what JSON.stringify writes, with the members sorted. */
export function canonical(value: unknown): string {
  if (!value || typeof value !== 'object') return JSON.stringify(value)
  // Not recursive: a JSON column may be deeper than the call stack. Strings here are finished text.
  const stack: (string | object)[] = [value]
  let text = ''
  for (let next = stack.pop(); next !== undefined; next = stack.pop()) {
    if (typeof next === 'string') {
      text += next
      continue
    }
    const keys = Array.isArray(next) ? undefined : Object.keys(next).sort()
    text += keys ? '{' : '['
    stack.push(keys ? '}' : ']')
    for (let i = (keys ?? (next as unknown[])).length; i--; ) {
      const member = (next as Readonly<Record<string, unknown>>)[keys?.[i] ?? i]
      stack.push(member && typeof member === 'object' ? member : `${JSON.stringify(member)}`, (i ? ',' : '') + (keys ? `${JSON.stringify(keys[i])}:` : ''))
    }
  }
  return text
}

/** FNV-1a of 64 bits over UTF-8, finished as MurmurHash3 does. */
export function checksum(text: string): bigint {
  // In two halves of 32 bits, with integer operations only: BigInt for each byte, or a product that
  // needs a float, takes many times as long.
  let high = 0xcbf29ce4 | 0
  let low = 0x84222325 | 0
  const bytes = new TextEncoder().encode(text)
  for (let i = 0; i < bytes.length; i++) {
    low ^= bytes[i] as number
    // The prime is 2^40 + 435. The carry is what low * 435 has beyond 32 bits.
    const carry = ((low >>> 16) * 435 + (((low & 0xffff) * 435) >>> 16)) >>> 16
    high = (Math.imul(high, 435) + carry + (low << 8)) | 0
    low = Math.imul(low, 435)
  }
  const hash = (BigInt(high >>> 0) << 32n) | BigInt(low >>> 0)
  const mixed = mix(mix(hash, 0xff51afd7ed558ccdn), 0xc4ceb9fe1a85ec53n)
  return mixed ^ (mixed >> 33n)
}

const mix = (hash: bigint, factor: bigint) => BigInt.asUintN(64, (hash ^ (hash >> 33n)) * factor)
