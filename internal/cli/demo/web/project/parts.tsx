import { type ReactNode, useState } from 'react'

/** One part of a pane. `feature` names what it is built on. */
export function Section(props: { title: string; feature: string; status?: string; children: ReactNode }) {
  return (
    <section aria-label={props.title}>
      <h3>
        {props.title} <small>{props.feature}</small> <small>{props.status}</small>
      </h3>
      {props.children}
    </section>
  )
}

interface LineFormProps {
  label: string
  button: string
  disabled?: boolean
  onSubmit(text: string): void
  onTyping?(isTyping: boolean): void
}

/** A form for one line of text. */
export function LineForm({ label, button, disabled, onSubmit, onTyping }: LineFormProps) {
  const [text, setText] = useState('')
  function change(next: string) {
    setText(next)
    onTyping?.(next !== '')
  }
  return (
    <form
      onSubmit={(event) => {
        event.preventDefault()
        if (text.trim()) onSubmit(text.trim())
        change('')
      }}
    >
      <input
        aria-label={label}
        placeholder={label}
        maxLength={80}
        disabled={disabled}
        value={text}
        onChange={(event) => change(event.target.value)}
        onBlur={() => onTyping?.(false)}
      />
      <button type="submit" disabled={disabled}>
        {button}
      </button>
    </form>
  )
}
