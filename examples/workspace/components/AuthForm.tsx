import { type ReactNode, useState } from 'react'

/** The attributes of a required field that also rejects nothing but spaces. */
export const NOT_BLANK = { required: true, pattern: '.*\\S.*', title: 'Enter more than spaces.' }

interface Props {
  readonly className?: string
  readonly children: ReactNode
  /** Calls Better Auth or a server action, which return their errors instead of throwing them. */
  readonly onSubmit: (field: (name: string) => string) => Promise<{ error: { message?: string } | null }>
}

/** A form that shows the error of its request, and keeps what was typed until that succeeds. */
export function AuthForm({ className, children, onSubmit }: Props) {
  const [error, setError] = useState<string>()
  const [busy, setBusy] = useState(false)

  async function submit(form: HTMLFormElement) {
    const data = new FormData(form)
    setBusy(true)
    const result = await onSubmit((name) => String(data.get(name))).catch(() => ({ error: { message: '' } }))
    setBusy(false)
    setError(result.error ? result.error.message || 'The request failed. Try again.' : undefined)
    if (!result.error) form.reset()
  }

  return (
    <form
      className={className}
      method="post"
      onSubmit={(event) => {
        event.preventDefault()
        if (!busy) void submit(event.currentTarget)
      }}
    >
      {children}
      {error && <p role="alert">{error}</p>}
    </form>
  )
}
