// The requests to the demo's own backend, which is internal/cli/demo/backend.go.
import { recall, remember } from '../../../../server/web/storage.js'

/** This browser's secret, by which the backend finds its project. */
const secret = recall('visitor') ?? crypto.getRandomValues(new BigUint64Array(2)).join('-')
remember('visitor', secret)

async function post<Result>(action: string): Promise<Result> {
  const response = await fetch(`/demo/project/${action}`, { method: 'POST', headers: { 'Demo-Secret': secret } })
  if (!response.ok) throw new Error(await response.text())
  return response.json()
}

/** Resolves with the id of the project, and a token for each user. */
export const signIn = () => post<{ project: number; ann: string; bob: string }>('sign-in')

export const startReply = () => post<string>('reply')

/** Starts a reply only if the project has none, so that a reload continues the stored one. */
export const ensureReply = () => post<string>('ensure-reply')

/** Resolves with the SQL that the backend has run. */
export const runStatement = (name: 'remove-bob' | 'add-bob' | 'write') => post<string>(name)
