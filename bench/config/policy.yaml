# Documents under a policy that PostgreSQL evaluates, also if it could be translated.
postgres:
  row_security: {role: app_user, settings: {app.user_id: sub}}
entities:
  - {name: document, from: document, row_security: true, evaluate_policies: true}
queries:
  - {name: documents, entity: document, where: team_id = $p, order: id DESC, limit: 50, guard: authenticated}
