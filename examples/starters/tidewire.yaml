auth: {anonymous: true}
allowed_origins: ["http://localhost:3000", "http://localhost:5173"] # where the starters run
backend_keys: [{name: pages, key_env: TIDEWIRE_KEY}]
channels:
  - {pattern: "chat.{room}", guard: public, write: true, presence: true, history: {size: 1000, ttl: 24h}}
database: sqlite:cards.db
queries:
  - {name: cards, from: cards, columns: [title], order: id, limit: 100, guard: public}
mutations:
  - {name: addCard, sql: "INSERT INTO cards (title) VALUES ($title)", guard: public}
