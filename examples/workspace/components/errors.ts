const EXPLANATIONS: Record<string, string> = {
  APP_UNAVAILABLE: 'The server is not available. Try again in a moment.',
  BODY_TOO_LARGE: 'The attachment is too large. Choose a smaller file.',
  CONNECTION_FAILED: 'The server cannot be reached. Check your connection.',
  MUTATION_REFUSED: 'The server has rejected it.',
  RECORD_GONE: 'It was deleted, or you no longer have access.',
  WRITE_FORBIDDEN: 'You no longer have access.',
}

/** Returns a sentence for the user. An error's own message is written for developers. */
export const explain = ({ code }: { code: string }) => EXPLANATIONS[code] ?? 'Something went wrong.'
