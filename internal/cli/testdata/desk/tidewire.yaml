# A support desk with each kind of write. Tests add the database.
entities:
  - {name: ticket, from: tickets, writable: [title, votes]}
  - {name: item, from: items, writable: [text, ticket_id]}
  - {name: vote, from: votes}
  - {name: marker, from: markers, visible: user_id = $actor.id, writable: [ticket_id, first, seen]}
queries:
  - {name: tickets, entity: ticket, order: id, guard: public}
  - {name: items, entity: item, order: id, guard: public}
  - {name: markers, entity: marker, order: id, guard: public}
mutations:
  - {name: addVotes, entity: ticket, increment: {votes: $by}, guard: public}
  - {name: editTicket, entity: ticket, update: {title: $title}, increment: {votes: 1}, conflict: server-wins, guard: public}
  - {name: editItem, entity: item, update: {text: $text}, guard: public}
  - name: markRead
    entity: marker
    upsert: {ticket_id: $ticket, user_id: $actor.id, first: $seen, seen: $seen}
    on: [ticket_id, user_id]
    insert_only: [first]
    increment: {visits: 1}
    guard: public
  - name: vote
    guard: public
    steps:
      - {entity: vote, insert: {ticket_id: $id, user_id: $actor.id}}
      - {entity: ticket, key: {id: $id}, increment: {votes: 1}}
  - name: openTicket
    guard: public
    steps:
      - {name: ticket, entity: ticket, insert: {title: $title}}
      - {name: items, entity: item, each: $items, insert: {ticket_id: $step.ticket.id, text: $item.text}}
  - name: removeItems
    guard: public
    steps:
      - {entity: item, each: $ids, key: {id: $item}, delete: true}
