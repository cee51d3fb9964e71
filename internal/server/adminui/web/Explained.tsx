import type { Polled } from './api.js'
import { Alert, Badge, Table } from './parts.js'
import type { Explanation } from './types.js'

export const ROW_REASONS: Record<string, string> = {
  shown: 'The row is in the result.',
  'no row': 'No row has this key.',
  computed: 'No row of the result has this key. Its rows are groups, or come from SQL.',
  predicate: 'The row does not match the conditions.',
  policy: 'The policy hides the row.',
  failure: 'The policy could not be evaluated.',
  limit: 'The row matches, but is beyond the limit.',
  'under way': 'The row matches, but its change has not arrived yet.',
}

/** The verdict about a row, and the conditions that led to it. */
export function Explained({
  result: { data, error },
  reasons,
}: {
  result: Polled<Explanation>
  reasons: Record<string, string>
}) {
  return (
    <>
      <Alert text={error} />
      {data?.guard && (
        <output>
          <b>The actor gets no rows: {data.guard}.</b> If the guard reads claims, add them above.
        </output>
      )}
      {data && !(data.guard && data.reason === 'shown') && (
        <output>
          <b>{reasons[data.reason] ?? data.reason}</b> {data.error}
        </output>
      )}
      {data?.steps && (
        <Table
          rows={data.steps}
          columns={{
            Condition: (step) => <code style={{ display: 'block', marginLeft: 16 * step.depth }}>{step.text}</code>,
            Result: (step) => <Badge tone={step.holds ? 'good' : 'critical'}>{String(step.holds)}</Badge>,
          }}
        />
      )}
    </>
  )
}
