import type { PartFrame } from './frames.js'

/**
 * Returns the text of a frame up to and including a part. It returns undefined if the first part
 * is missing, which was then sent for an earlier subscription.
 */
export function withPart(before: string | undefined, { first, text }: PartFrame): string | undefined {
  return first ? text : before && before + text
}
