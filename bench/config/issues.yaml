# Lists without relations, for the scenario imports.
queries:
  - {name: newest, from: issues, visible: "TRUE", where: project = $p, order: id DESC, limit: 50, guard: authenticated}
  - {name: imported, from: imports, visible: "TRUE", where: id > $p, order: id DESC, limit: 50, guard: authenticated}
