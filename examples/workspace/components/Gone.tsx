export function Gone() {
  return (
    <main className="page">
      <h1>Nothing to see here</h1>
      <p className="muted">This does not exist, or you no longer have access to it.</p>
    </main>
  )
}
