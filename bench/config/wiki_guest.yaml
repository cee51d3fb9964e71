# The whole tree of an organization, for the scenario guest.
queries:
  - {name: tree, entity: page, where: org_id = $org, order: seq, guard: authenticated}
  - {name: favourites, entity: favourite, order: page, include: {target: {one: page, by: page}}, guard: authenticated}
