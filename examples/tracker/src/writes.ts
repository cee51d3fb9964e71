import type { FailedItem } from 'tidewire/local'
import * as api from './tidewire.gen'

/** Edits an issue. A colleague who has set the same values has caused no conflict. */
export const editIssue = api.editIssue.with({
  conflict: {
    merge(mine, theirs) {
      const { assignee, ...others } = mine
      const values = Object.entries({ ...others, assignee_id: assignee })
      const isSame = values.every(([column, value]) => value === undefined || value === theirs[column])
      return isSame ? mine : undefined
    },
  },
})

/** Whether a rejected write is only a read mark, or a change that a colleague has made too. */
export function isHarmless({ name, error }: FailedItem): boolean {
  if (name === 'addTag' || name === 'addMember') return error.reason === 'UNIQUE'
  if (name === 'removeTag' || name === 'removeMember') return error.code === 'RECORD_GONE'
  return name === 'markRead'
}
