'use client'
// The guide adds this hook.
import { useLive } from '../use-live'

export default function Page() {
  const { data } = useLive('/api/trpc/count?input={"teamId":1}')
  return <main>{data?.result.data} tasks</main>
}
