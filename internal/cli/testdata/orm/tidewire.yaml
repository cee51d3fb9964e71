# Each kind of definition that `types --orm` translates. Tests add the database.
postgres: {timestamps: utc}
app: {url: "http://127.0.0.1:1", secret: "0123456789abcdef"}
entities:
  - {name: person, from: people, visible: "TRUE"}
  - name: task
    from: tasks
    visible: "TRUE"
    write: "TRUE"
    writable: [list_id, title, line_2, short_code, due_at, extra_data]
  - {name: task_note, from: notes, visible: "TRUE", write: "TRUE", writable: [task_id, note_text, written_at]}
queries:
  - name: tasks
    entity: task
    where: list_id = $list_id AND ($made_after IS NULL OR created_at > $made_after)
    input: [{name: made_after, type: timestamptz, optional: true}]
    order: created_at
    page: {size: 4, max: 16}
    include:
      task_owner: {one: person, by: owner_id}
      task_notes: {many: task_note, by: task_id}
      note_count: {count: task_note, by: task_id}
    filter: [id, due_at, created_at, line_2, task_owner.first_name, task_notes.written_at]
    sort: [created_at, due_at, task_owner.joined_at]
    guard: authenticated
  - {name: notes, entity: task_note, order: note_id, guard: authenticated}
  - {name: latest, entity: task, group: list_id, values: {made_last: max(created_at)}, guard: authenticated}
mutations:
  - name: addTask
    entity: task
    insert: {list_id: $list_id, title: $title, short_code: $short_code, due_at: $due_at, extra_data: $extra_data}
    input: [{name: short_code, optional: true, length: {max: 4}}]
    webhooks: [committed]
    guard: authenticated
  - name: editTask
    entity: task
    update: {line_2: $line_2, due_at: $due_at}
    conflict: server-wins
    guard: authenticated
  - name: addNotes
    steps:
      - name: new_notes
        entity: task_note
        each: $note_list
        insert: {task_id: $task_id, note_text: $item.note_text, written_at: $item.written_at}
    input: [{name: note_list, list: true}, {name: note_list.note_text, length: {min: 1}}]
    guard: authenticated
  - {name: dropNote, entity: task_note, delete: true, guard: authenticated}
  - name: postpone
    sql: ["UPDATE tasks SET due_at = $due_at WHERE list_id = $list_id RETURNING id, due_at"]
    unfiltered: true
    webhooks: [committed]
    guard: authenticated
  - {name: send_mail, call: /mail, input: [{name: mail_to, type: text}], guard: authenticated}
