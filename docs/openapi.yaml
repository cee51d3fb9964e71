openapi: 3.1.0
info:
  title: Tidewire HTTP interface
  version: "1"
  summary: What backends and operators call on a Tidewire node.
  description: >
    Bodies are JSON. Errors are problem documents (RFC 9457) with a stable `code`; docs/reference/errors.md lists
    all. A backend authenticates with `Authorization: Bearer KEY`. spec/protocol.md and ws/README.md
    describe the two WebSocket paths.
  license: {name: MIT, identifier: MIT}
paths:
  /v1/socket:
    get:
      summary: The native WebSocket, subprotocol tidewire.1
      operationId: socket
      security: [{token: []}, {}]
      responses:
        "101": {description: Upgraded.}
        default: {$ref: "#/components/responses/Problem"}
  /v1/connections/receive:
    post:
      summary: Receive frames of an HTTP connection, and acknowledge earlier ones
      description: spec/protocol.md describes the events. An unknown id gets 410 `CONNECTION_UNKNOWN`.
      operationId: receiveFrames
      security: [{}]
      parameters: [{$ref: "#/components/parameters/ConnectionId"}]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                after: {type: integer, minimum: 0, default: 0, description: How many frames the client has received.}
                stream: {type: boolean, default: false, description: Keep the response open after the first frames.}
                waitMs: {type: integer, minimum: 0, description: End the response sooner than the server would.}
      responses:
        "200":
          description: The frames that follow `after`, or the close code.
          content:
            text/event-stream: {schema: {type: string}}
            text/plain: {schema: {type: string}}
        default: {$ref: "#/components/responses/Problem"}
    options:
      summary: CORS preflight
      operationId: receiveFramesPreflight
      security: [{}]
      responses:
        "204": {description: The origin is allowed.}
        default: {$ref: "#/components/responses/Problem"}
  /v1/connections/send:
    post:
      summary: Send frames on an HTTP connection, or close it
      description: Frames that the server already has are ignored. An unknown id gets 410 `CONNECTION_UNKNOWN`.
      operationId: sendFrames
      security: [{}]
      parameters: [{$ref: "#/components/parameters/ConnectionId"}]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                seq: {type: integer, minimum: 0, default: 0, description: How many frames the client sent before these.}
                frames: {type: array, items: {type: string}}
                close:
                  type: object
                  properties: {code: {type: integer}, reason: {type: string, maxLength: 123}}
      responses:
        "204": {description: The server has the frames.}
        default: {$ref: "#/components/responses/Problem"}
    options:
      summary: CORS preflight
      operationId: sendFramesPreflight
      security: [{}]
      responses:
        "204": {description: The origin is allowed.}
        default: {$ref: "#/components/responses/Problem"}
  /ws:
    get:
      summary: The WebSocket for go-ws clients
      operationId: ws
      security: [{token: []}, {}]
      responses:
        "101": {description: Upgraded.}
        default: {$ref: "#/components/responses/Problem"}
  /v1/hocuspocus:
    get:
      summary: The WebSocket for @hocuspocus/provider, which sends its token afterwards
      operationId: hocuspocus
      security: [{}]
      responses:
        "101": {description: Upgraded.}
        default: {$ref: "#/components/responses/Problem"}
  /v1/yjs/{name}:
    get:
      summary: The WebSocket of one document for y-websocket
      operationId: yjs
      security: [{token: []}, {}]
      parameters:
        - {name: name, in: path, required: true, schema: {$ref: "#/components/schemas/ChannelName"}}
      responses:
        "101": {description: Upgraded.}
        default: {$ref: "#/components/responses/Problem"}
  /v1/channels/{channel}/messages:
    post:
      summary: Publish a message
      description: No guard is asked. The answer comes when the message was given to the queue of every subscriber on this node or, on a channel with history, when it is kept. The channel need not have subscribers, but it must be declared. Otherwise the answer is 403 `TOPIC_FORBIDDEN`.
      operationId: publish
      security: [{key: []}]
      parameters: [{$ref: "#/components/parameters/Channel"}]
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Message"}
      responses:
        "200":
          description: Published.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Published"}
        default: {$ref: "#/components/responses/Problem"}
    get:
      summary: Read the history of a channel
      description: >
        Returns the messages after the position `offset` and `epoch`, or the `last` messages (100 if neither
        is given). If the history does not reach back to the position, the answer is 410 `HISTORY_GAP` with
        the channel's current position. To continue with live messages, subscribe with `since` set to the
        offset of the last message.
      operationId: history
      security: [{key: []}]
      parameters:
        - {$ref: "#/components/parameters/Channel"}
        - {$ref: "#/components/parameters/ChannelParams"}
        - {name: actor, in: query, schema: {type: string}, description: "A user whose guards apply, as the JSON of `{id, claims}`."}
        - {name: offset, in: query, schema: {type: integer, minimum: 0}, description: The offset of the last message that the caller has.}
        - {name: epoch, in: query, schema: {type: string}, description: "The epoch of the offset. If absent, every epoch fits."}
        - {name: last, in: query, schema: {type: integer, minimum: 1, maximum: 1000}, description: How many of the newest messages to return. It replaces offset.}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 1000}}
      responses:
        "200":
          description: The messages, oldest first.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/History"}
        default: {$ref: "#/components/responses/Problem"}
    delete:
      summary: Delete the history of a channel
      description: "Role: admin. With `through`, later messages, offsets and the epoch stay. Without it, a new epoch starts."
      operationId: deleteHistory
      security: [{key: []}]
      parameters:
        - {$ref: "#/components/parameters/Channel"}
        - {$ref: "#/components/parameters/ChannelParams"}
        - {name: through, in: query, schema: {type: integer, minimum: 1}, description: "The last offset to delete. If absent, all are deleted."}
        - {name: epoch, in: query, schema: {type: string}, description: "The epoch of `through`. If the history has another, the request is rejected."}
      responses:
        "200":
          description: The position of the history afterwards.
          content:
            application/json:
              schema:
                type: object
                properties: {offset: {type: integer}, epoch: {type: string}, first: {type: integer}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/channels/{channel}/messages/{id}:
    delete:
      summary: Not supported
      description: "Role: admin. A single message cannot be deleted. The response is 405 and names the alternative."
      operationId: deleteMessage
      security: [{key: []}]
      parameters:
        - {$ref: "#/components/parameters/Channel"}
        - {$ref: "#/components/parameters/ChannelParams"}
        - {name: id, in: path, required: true, schema: {type: string}}
      responses:
        "405": {$ref: "#/components/responses/Problem"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/channels/{channel}/acks:
    get:
      summary: What the subscribers of a channel have acknowledged
      operationId: acks
      security: [{key: []}]
      parameters: [{$ref: "#/components/parameters/Channel"}, {$ref: "#/components/parameters/ChannelParams"}]
      responses:
        "200":
          description: The lowest acknowledged offset, and the state of each subscriber that acknowledges.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Acks"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/queries/{name}:
    get:
      summary: Read a live query once
      description: Returns the rows as they are now. The rows are those that the given `actor` may see. The query's guard is asked if `actor` is given, with or without an id.
      operationId: query
      security: [{key: []}]
      parameters:
        - {name: name, in: path, required: true, schema: {type: string, minLength: 1, maxLength: 64}}
        - {name: input, in: query, schema: {type: string}, description: The parameters as a JSON object.}
        - {name: actor, in: query, schema: {type: string}, description: 'The actor as JSON: {"id": "7", "claims": {}}, or an object with the claims beside the id.'}
      responses:
        "200":
          description: The rows in the order of the query.
          content:
            application/json:
              schema:
                type: object
                required: [type, qid, version, epoch, key, rows, sum]
                properties:
                  type: {const: snapshot}
                  qid: {type: string}
                  version: {type: integer}
                  epoch: {type: string}
                  key: {type: array, items: {type: string}, description: The columns of the primary key.}
                  rows: {type: array, items: {type: object}}
                  sum: {type: string, description: Checksum of the rows.}
                  window: {type: integer, description: The size of a paginated query's window. A further row means that more follow.}
        default: {$ref: "#/components/responses/Problem"}
  /v1/queries/{name}/explain:
    get:
      summary: Explain why an actor sees a row, or does not
      description: The answer has values that the actor may not see.
      operationId: explain
      security: [{key: []}]
      parameters:
        - {name: name, in: path, required: true, schema: {type: string, minLength: 1, maxLength: 64}}
        - {name: row, in: query, required: true, schema: {type: string}, description: The primary key as JSON or plain text. Several columns are a JSON array.}
        - {name: input, in: query, schema: {type: string}, description: The parameters as a JSON object.}
        - {name: actor, in: query, schema: {type: string}, description: 'The actor as JSON: {"id": "7", "claims": {}}, or an object with the claims beside the id.'}
      responses:
        "200":
          description: The verdict and the tests that led to it.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Explanation"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/row-guards/{kind}/{name}:
    get:
      summary: Explain why a row guard allows an actor, or does not
      description: The ordinary guard is not asked. The answer has values that the actor may not see.
      operationId: explainRowGuard
      security: [{key: []}]
      parameters:
        - {name: kind, in: path, required: true, schema: {enum: [channel, object, stream, document]}}
        - {name: name, in: path, required: true, schema: {type: string, minLength: 1, maxLength: 255}}
        - {name: actor, in: query, schema: {type: string}, description: 'The actor as JSON: {"id": "7", "claims": {}}, or an object with the claims beside the id.'}
        - {name: action, in: query, schema: {enum: [subscribe, publish]}}
      responses:
        "200":
          description: The verdict and the tests that led to it. The reason `shown` means that the guard allows.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Explanation"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/row-guards/{kind}/{name}/adopt:
    post:
      summary: Give a row the data of deleted rows with its key
      description: It applies to all histories, objects, streams and documents that the row guards through the same entity.
      operationId: adoptRetainedData
      security: [{key: []}]
      parameters:
        - {name: kind, in: path, required: true, schema: {enum: [channel, object, stream, document]}}
        - {name: name, in: path, required: true, schema: {type: string, minLength: 1, maxLength: 255}}
      responses:
        "204":
          description: Nothing is withheld from the users of the row.
        default: {$ref: "#/components/responses/Problem"}
  /v1/messages:
    post:
      summary: Publish several messages, in order
      description: All messages are checked before the first is published. By default at most 1,000 messages and 8 MiB are accepted.
      operationId: publishBatch
      security: [{key: []}]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [messages]
              additionalProperties: false
              properties:
                messages:
                  type: array
                  items: {$ref: "#/components/schemas/ChannelMessage"}
      responses:
        "200":
          description: All messages were published.
          content:
            application/json:
              schema:
                type: object
                required: [results]
                properties:
                  results: {type: array, items: {$ref: "#/components/schemas/Published"}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/page.js:
    get:
      summary: Get the script of HTML pages, for an adapter of your own
      operationId: getPageScript
      responses:
        "200":
          description: A classic script. spec/adapters.md says how an adapter serves it.
          content:
            text/javascript:
              schema: {type: string}
        default: {$ref: "#/components/responses/Problem"}
  /v1/tickets:
    post:
      summary: Get a ticket for the statements that a live endpoint has run
      description: The body has at most 1 MiB. spec/endpoints.md has the protocol.
      operationId: issueTicket
      security: [{key: []}]
      parameters:
        - name: Tidewire-Route
          in: header
          schema: {type: string}
          description: The route's template, or else the path of the URL. It is percent-encoded.
        - name: Tidewire-Template
          in: header
          schema: {type: string}
          description: Says that the route is a template, which Tidewire then shows unchanged.
        - name: Tidewire-Page
          in: header
          schema: {type: string}
          description: Says that the response is an HTML page. Its ticket is `paused` if a refresh would repeat a write.
        - name: Tidewire-Acted
          in: header
          schema: {type: string}
          description: What the page's request has done outside the database, such as `mail`, `job` or `secret`. Its ticket is then `paused`.
        - name: Tidewire-Late
          in: header
          schema: {type: string}
          description: The ticket of a page whose request has run these statements, or had that effect, after its response. The answer is `paused` or `none`.
        - name: Tidewire-Took-Ms
          in: header
          schema: {type: number, minimum: 0}
          description: The milliseconds that the endpoint's request has taken so far, such as 2.4, without the timeout that `age_ms` includes.
        - name: Tidewire-Database
          in: header
          schema: {type: string}
          description: The MySQL databases in which the statements ran, percent-encoded and separated by commas.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [age_ms]
              additionalProperties: false
              properties:
                age_ms:
                  type: number
                  minimum: 0
                  description: The time since the endpoint's request began, plus the timeout of this one.
                statements:
                  type: array
                  items:
                    type: object
                    required: [sql]
                    additionalProperties: false
                    properties:
                      sql: {type: string}
                      params: {type: array, items: {}}
      responses:
        "200":
          description: The ticket for the response's header Tidewire-Ticket.
          content:
            application/json:
              schema:
                type: object
                required: [ticket, whole, timed]
                properties:
                  ticket: {type: string, maxLength: 1000}
                  watch: {type: string, description: A ticket that only tells a paused page that it is out of date.}
                  whole: {type: array, items: {type: string}, description: The tables that are followed without a key.}
                  timed: {type: array, items: {type: string}, description: What is followed by a timer.}
                  pending:
                    type: boolean
                    description: A table is not described yet, so both lists may be incomplete, and the ticket expires soon.
        default: {$ref: "#/components/responses/Problem"}
  /v1/endpoints:
    get:
      summary: List the routes of live endpoints
      description: "Roles: view, read, admin. Each node keeps the 200 that were used last."
      operationId: listEndpoints
      security: [{key: []}]
      responses:
        "200":
          description: By name.
          content:
            application/json:
              schema:
                allOf: [{$ref: "#/components/schemas/List"}]
                properties: {items: {type: array, items: {$ref: "#/components/schemas/EndpointRoute"}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/channels/{channel}/presence:
    get:
      summary: The roster of a channel
      operationId: presence
      security: [{key: []}]
      parameters: [{$ref: "#/components/parameters/Channel"}, {$ref: "#/components/parameters/ChannelParams"}]
      responses:
        "200":
          description: At most 256 members, those present longest, and the number of all members.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Roster"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/channels/{channel}:
    get:
      summary: The numbers of subscribers and members of a channel
      operationId: channel
      security: [{key: []}]
      parameters: [{$ref: "#/components/parameters/Channel"}, {$ref: "#/components/parameters/ChannelParams"}]
      responses:
        "200":
          description: The numbers.
          content:
            application/json:
              schema:
                type: object
                required: [channel, subscribers, members]
                properties:
                  channel: {type: string}
                  subscribers: {type: integer, description: Connections that are subscribed.}
                  members: {type: integer, description: Members of the roster.}
                  nodes: {$ref: "#/components/schemas/Answered"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/objects/{object}/channels/{channel}/messages:
    post:
      summary: Publish a text to a channel of an object
      description: >
        The text goes to the subscriptions that the channel has at this moment. As for all operations on
        objects, a backend sends its API key, and a client sends the token with which it would open the
        WebSocket. The guard of the object decides about clients.
      operationId: objectPublish
      security: [{key: []}, {token: []}, {}]
      parameters: [{$ref: "#/components/parameters/Object"}, {$ref: "#/components/parameters/ObjectChannel"}]
      requestBody: {$ref: "#/components/requestBodies/Text"}
      responses:
        "200":
          description: Published.
          content:
            application/json:
              schema:
                type: object
                required: [delivered]
                properties:
                  delivered: {type: integer, description: The number of subscriptions that got the text.}
        default: {$ref: "#/components/responses/Problem"}
    get:
      summary: Wait for a text on a channel of an object, without a subscription
      description: Texts that are published between two such requests are missed. A subscription misses nothing.
      operationId: objectWait
      security: [{key: []}, {token: []}, {}]
      parameters: [{$ref: "#/components/parameters/Object"}, {$ref: "#/components/parameters/ObjectChannel"}, {$ref: "#/components/parameters/Wait"}]
      responses:
        "200": {$ref: "#/components/responses/Poll"}
        "204": {description: "Nothing came in time. Ask again."}
        default: {$ref: "#/components/responses/Problem"}
  /v1/objects/{object}/channels/{channel}/subscriptions:
    post:
      summary: Subscribe to a channel of an object
      description: After the answer, every message is queued. The subscription ends when it is not polled for idleMs, after 15 minutes, and when the node drains.
      operationId: objectSubscribe
      security: [{key: []}, {token: []}, {}]
      parameters: [{$ref: "#/components/parameters/Object"}, {$ref: "#/components/parameters/ObjectChannel"}]
      responses:
        "200":
          description: Subscribed.
          content:
            application/json:
              schema:
                type: object
                required: [subscription, channel, idleMs]
                properties:
                  subscription: {type: string, description: "The handle. Only the caller that subscribed can use it, for this object."}
                  channel: {type: string}
                  idleMs: {type: integer}
        default: {$ref: "#/components/responses/Problem"}
  /v1/objects/{object}/channels/{channel}:
    get:
      summary: The number of subscriptions of a channel of an object
      operationId: objectCount
      security: [{key: []}, {token: []}, {}]
      parameters: [{$ref: "#/components/parameters/Object"}, {$ref: "#/components/parameters/ObjectChannel"}]
      responses:
        "200":
          description: The number.
          content:
            application/json:
              schema:
                type: object
                required: [channel, subscribers]
                properties:
                  channel: {type: string}
                  subscribers: {type: integer}
        default: {$ref: "#/components/responses/Problem"}
    delete:
      summary: Close a channel of an object
      description: Its subscriptions first get what is queued for them, and then the reason.
      operationId: objectClose
      security: [{key: []}, {token: []}, {}]
      parameters:
        - {$ref: "#/components/parameters/Object"}
        - {$ref: "#/components/parameters/ObjectChannel"}
        - {name: reason, in: query, schema: {type: string, maxLength: 1024, default: ""}, description: "At most 1,024 bytes."}
      responses:
        "200":
          description: Closed.
          content:
            application/json:
              schema:
                type: object
                required: [closed]
                properties:
                  closed: {type: integer, description: The number of subscriptions that ended.}
        default: {$ref: "#/components/responses/Problem"}
  /v1/objects/{object}/subscriptions/{subscription}:
    get:
      summary: Wait for the messages of a subscription
      description: >
        Messages are numbered from 1. A poll confirms the messages up to `after`, and returns the next ones.
        Messages that are not confirmed can be asked for again. A second poll ends the first, which gets
        TIMEOUT.
      operationId: objectPoll
      security: [{key: []}, {token: []}, {}]
      parameters:
        - {$ref: "#/components/parameters/Object"}
        - {$ref: "#/components/parameters/Subscription"}
        - {$ref: "#/components/parameters/Wait"}
        - {name: after, in: query, schema: {type: integer, minimum: 0, default: 0}, description: The number of the last message that the client has.}
      responses:
        "200": {$ref: "#/components/responses/Poll"}
        "204": {description: Nothing came in time.}
        default: {$ref: "#/components/responses/Problem"}
    delete:
      summary: Cancel a subscription
      operationId: objectCancel
      security: [{key: []}, {token: []}, {}]
      parameters: [{$ref: "#/components/parameters/Object"}, {$ref: "#/components/parameters/Subscription"}]
      responses:
        "204": {description: Cancelled.}
        default: {$ref: "#/components/responses/Problem"}
  /v1/mutations/{name}:
    post:
      summary: Write by a mutation, once
      description: >
        A client asks for a declared mutation with its own token. The answer comes after the commit. The same
        key of the same actor has one effect: a repetition gets the answer of the first time. For how long is
        the option `timing.keep_answers`, by default 7 days. A client that repeats a write because no answer came
        says in `sentAgoMs` how long ago it sent it first. Past that time the answer is 410
        `MUTATION_EXPIRED`.
      operationId: mutate
      security: [{token: []}, {}]
      parameters:
        - {$ref: "#/components/parameters/Mutation"}
        - {name: identity, in: query, schema: {type: string}, description: "The `identity` of the `welcome` under which the write was made."}
        - name: Idempotency-Key
          in: header
          required: true
          schema: {type: string, minLength: 1, maxLength: 130}
          description: "Visible ASCII characters without quotes and commas. Quotes around it are left out."
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Write"}
      responses:
        "200":
          description: Done, now or before.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Written"}
        default: {$ref: "#/components/responses/Problem"}
    options:
      summary: Ask whether a page of another origin may write
      operationId: mutatePreflight
      security: [{}]
      parameters: [{$ref: "#/components/parameters/Mutation"}, {name: identity, in: query, schema: {type: string}}]
      responses:
        "204": {description: It may.}
        default: {$ref: "#/components/responses/Problem"}
  /v1/mutations/{name}/as:
    post:
      summary: Write by a mutation, as a user
      description: >
        A backend runs a declared mutation with exactly the rights of one user, under its guard and its rules.
        Idempotency keys are that user's.
      operationId: mutateAs
      security: [{key: []}]
      parameters:
        - {$ref: "#/components/parameters/Mutation"}
        - {name: Idempotency-Key, in: header, required: true, schema: {type: string, minLength: 1, maxLength: 130}}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [actor]
              properties:
                actor: {type: object, description: "The user, as `{id, claims}`. The id is null for an anonymous one."}
                input: {type: object}
                before: {type: object}
                sentAgoMs: {type: integer}
      responses:
        "200":
          description: Done, now or before.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Written"}
        default: {$ref: "#/components/responses/Problem"}
  /v1/entities/{name}/can:
    post:
      summary: Ask what a user may do with a record
      description: >
        Answers by the entity's rules and policy, and by PostgreSQL's policies. A missing record gives false,
        like a hidden one. So does an update or a delete without a write rule, unless the entity shows each row
        only to its owner.
      operationId: can
      security: [{key: []}]
      parameters:
        - {name: name, in: path, required: true, schema: {type: string}, description: "The name of the entity."}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [actor, operation, id]
              properties:
                actor: {type: object, description: "The user, as `{id, claims}`. The id is null for an anonymous one."}
                operation: {enum: [read, update, delete]}
                id: {description: "The primary key: a value, or an array for several columns."}
      responses:
        "200":
          description: The answer.
          content:
            application/json:
              schema: {type: object, required: [allowed], properties: {allowed: {type: boolean}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/mutations:
    get:
      summary: List mutations with their totals
      description: "Roles: view, read, admin."
      operationId: listMutations
      security: [{key: []}]
      responses:
        "200":
          description: By name.
          content:
            application/json:
              schema:
                allOf: [{$ref: "#/components/schemas/List"}]
                properties: {items: {type: array, items: {$ref: "#/components/schemas/MutationStats"}}}
        default: {$ref: "#/components/responses/Problem"}
    post:
      summary: Write by several mutations, in their order
      description: >
        Each has a transaction of its own. The answer has an entry for each, and ends behind the first that
        cannot be done now, so that no later write passes it, or when the results have 1 MiB. What has no
        entry was not done: it is sent again. A request may be repeated whole.
      operationId: mutateAll
      security: [{token: []}, {}]
      parameters:
        - {name: identity, in: query, schema: {type: string}, description: "The `identity` of the `welcome` under which the write was made."}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [mutations]
              properties:
                mutations:
                  type: array
                  maxItems: 250
                  items:
                    allOf:
                      - {$ref: "#/components/schemas/Write"}
                      - type: object
                        required: [key, name]
                        properties:
                          key: {type: string, minLength: 1, maxLength: 128}
                          name: {type: string}
                          rebase:
                            type: object
                            description: >
                              A record in the responses to earlier entries, whose values replace those of `before`.
                              The batch ends before this entry if any earlier one failed, or if a value is missing,
                              as in the response to a repetition.
                            required: [of, id]
                            properties:
                              of: {type: string}
                              id: {}
                              from:
                                type: object
                                description: >
                                  For each column to replace, the index of the entry that supplies it.
                                  Without `from`, the previous entry supplies all columns.
                                additionalProperties: {type: integer, minimum: 0}
      responses:
        "200":
          description: What became of each.
          content:
            application/json:
              schema:
                type: object
                required: [results]
                properties:
                  author:
                    type: object
                    description: The caller, as in the `welcome` frame. An empty batch asks for just this.
                    properties: {actor: {type: string}, identity: {type: string}}
                  canRebase: {type: boolean, description: The server accepts `rebase`. Only present if an entry has `before`.}
                  results:
                    type: array
                    items:
                      oneOf:
                        - {$ref: "#/components/schemas/Written"}
                        - type: object
                          required: [error]
                          properties: {error: {$ref: "#/components/schemas/Problem"}}
        default: {$ref: "#/components/responses/Problem"}
    options:
      summary: Ask whether a page of another origin may write
      operationId: mutateAllPreflight
      parameters: [{name: identity, in: query, schema: {type: string}}]
      security: [{}]
      responses:
        "204": {description: It may.}
        default: {$ref: "#/components/responses/Problem"}
  /v1/durable-streams:
    get:
      summary: List open durable streams
      description: "Roles: view, read, admin."
      operationId: listDurableStreams
      security: [{key: []}]
      parameters:
        - {name: prefix, in: query, schema: {type: string}, description: "The start of the name."}
        - {$ref: "#/components/parameters/After"}
        - {$ref: "#/components/parameters/Limit"}
      responses:
        "200":
          description: A page of streams, each with name, bytes, maxBytes, created, written, leased and subscribers.
          content: {application/json: {schema: {$ref: "#/components/schemas/List"}}}
        default: {$ref: "#/components/responses/Problem"}
    post:
      summary: Write to many durable streams, and renew their leases
      description: "See the reference of durable streams. Roles: backend, admin."
      operationId: writeDurableStreams
      security: [{key: []}]
      requestBody:
        required: true
        content: {application/json: {schema: {type: object, required: [writes], properties: {writes: {type: array, items: {type: object}}}}}}
      responses:
        "200":
          description: One result for each write.
          content: {application/json: {schema: {type: object, properties: {results: {type: array, items: {type: object}}}}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/durable-streams/{name}:
    put:
      summary: Create a durable stream (backends only; see reference/durable-streams.md for the headers)
      operationId: createStream
      security: [{key: []}, {token: []}]
      parameters:
        - {$ref: "#/components/parameters/Stream"}
      responses:
        "201": {description: Created.}
        "200": {description: It exists with the same settings.}
        default: {$ref: "#/components/responses/Problem"}
    post:
      summary: Append to a durable stream (backends only), or close it
      operationId: appendToStream
      security: [{key: []}, {token: []}, {}]
      parameters:
        - {$ref: "#/components/parameters/Stream"}
      responses:
        "200": {description: A producer's new data was appended.}
        "204": {description: "Appended, closed, or a duplicate."}
        default: {$ref: "#/components/responses/Problem"}
    get:
      summary: Read a durable stream
      operationId: readStream
      security: [{key: []}, {token: []}, {}]
      parameters:
        - {$ref: "#/components/parameters/Stream"}
        - {name: offset, in: query, schema: {type: string}, description: "-1, now, or a Stream-Next-Offset."}
        - {name: live, in: query, schema: {enum: [long-poll, sse, closed]}}
        - {name: cursor, in: query, schema: {type: string}, description: The last Stream-Cursor.}
      responses:
        "200": {description: The data behind the offset.}
        "204": {description: A long poll has ended without data.}
        default: {$ref: "#/components/responses/Problem"}
    delete:
      summary: Delete a durable stream (backends only)
      operationId: deleteStream
      security: [{key: []}, {token: []}]
      parameters:
        - {$ref: "#/components/parameters/Stream"}
      responses:
        "204": {description: Deleted.}
        default: {$ref: "#/components/responses/Problem"}
    options:
      summary: Answer a browser's preflight request
      operationId: streamPreflight
      security: [{}]
      parameters:
        - {$ref: "#/components/parameters/Stream"}
      responses:
        "204": {description: The origin is allowed.}
        default: {$ref: "#/components/responses/Problem"}
  /v1/objects/{object}/log:
    post:
      summary: Append a text to the log of an object
      description: The answer comes when the entry is durable.
      operationId: objectAppend
      security: [{key: []}, {token: []}, {}]
      parameters:
        - {$ref: "#/components/parameters/Object"}
        - name: Idempotency-Key
          in: header
          schema: {type: string, maxLength: 256}
          description: >
            A second append with the same key within 2 minutes appends nothing, and returns the seq of the
            first. The texts are not compared. Keys of different callers are independent. All anonymous
            clients of one IP address (IPv6: one /64) count as one caller.
      requestBody: {$ref: "#/components/requestBodies/Text"}
      responses:
        "200":
          description: Appended.
          content:
            application/json:
              schema:
                type: object
                required: [seq, epoch, duplicate]
                properties:
                  seq: {type: integer, description: "The number of the entry: one more than that of the entry before."}
                  epoch: {type: string, description: It changes when the log is lost or begun anew.}
                  duplicate: {type: boolean, description: "The key was used before, and nothing was appended."}
        default: {$ref: "#/components/responses/Problem"}
    get:
      summary: Read the log of an object, or follow it as server-sent events
      description: >
        A page has at most about 256 KiB of text. If `more` is true, there are further entries. With
        `Accept: text/event-stream` the answer is a stream of all entries after the position, and then of new
        ones. The id of an event is SEQ-EPOCH. `Last-Event-ID` takes such an id, or only a seq, and has
        precedence over `after` and `epoch`. The stream ends after 30 s, or the time that the application has
        set, and the client reconnects. If the log does not reach back to the position, because it was
        trimmed, lost or begun anew, a stream begins with an event "gap" that has a LogHead, and continues
        with the oldest entry that is kept. A page is then refused with HISTORY_GAP and the position.
      operationId: objectLog
      security: [{key: []}, {token: []}, {}]
      parameters:
        - {$ref: "#/components/parameters/Object"}
        - {name: after, in: query, schema: {type: integer, minimum: 0, default: 0}, description: The seq after which to begin.}
        - {name: epoch, in: query, schema: {type: string}, description: "The epoch of that seq. If absent, every epoch fits."}
        - {name: limit, in: query, schema: {type: integer, minimum: 0, maximum: 100, default: 100}, description: The number of entries in a page.}
        - {name: Last-Event-ID, in: header, schema: {type: string}}
      responses:
        "200":
          description: A page or a stream.
          content:
            application/json:
              schema:
                allOf:
                  - {$ref: "#/components/schemas/LogHead"}
                  - type: object
                    required: [more, entries]
                    properties:
                      more: {type: boolean, description: There are further entries.}
                      entries: {type: array, items: {$ref: "#/components/schemas/LogEntry"}}
            text/event-stream:
              schema: {type: string, description: The data of an event is a LogEntry. The data of an event gap is a LogHead.}
        default: {$ref: "#/components/responses/Problem"}
    delete:
      summary: Remove the oldest entries of the log of an object
      description: Followers that have not read the removed entries are told that there is a gap. With keep 0 the log begins anew, with seq 1 and another epoch, and idempotency keys are forgotten.
      operationId: objectTrim
      security: [{key: []}, {token: []}, {}]
      parameters:
        - {$ref: "#/components/parameters/Object"}
        - {name: keep, in: query, required: true, schema: {type: integer, minimum: 0, maximum: 2147483647}, description: How many of the newest entries stay.}
      responses:
        "200":
          description: The state of the log after that.
          content: {application/json: {schema: {$ref: "#/components/schemas/LogHead"}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/actors/{actor}/reauthorize:
    post:
      summary: Ask the guards again for all subscriptions of an actor
      description: Call it when the actor's rights have changed. In a cluster all nodes do it. The answer comes when this node has done it and the others have been told.
      operationId: reauthorize
      security: [{key: []}]
      parameters:
        - {$ref: "#/components/parameters/Actor"}
        - name: wait
          in: query
          description: With false, the answer comes at once, and the actor gets nothing new until the guards have answered.
          schema: {type: boolean, default: true}
      responses:
        "200":
          description: Done here, and ordered on the other nodes.
          content:
            application/json:
              schema: {type: object}
        default: {$ref: "#/components/responses/Problem"}
  /v1/actors/{actor}/disconnect:
    post:
      summary: Close all connections of an actor
      description: In a cluster all nodes do it, also one that is cut off at the moment. A client may connect again if it is still let in.
      operationId: disconnect
      security: [{key: []}]
      parameters: [{$ref: "#/components/parameters/Actor"}]
      responses:
        "200":
          description: Done here, and ordered on the other nodes.
          content:
            application/json:
              schema:
                type: object
                required: [closed]
                properties:
                  closed: {type: integer, description: "Connections closed on this node, including those of documents, and requests that waited for a stream or an object."}
        default: {$ref: "#/components/responses/Problem"}
  /v1/actors/{actor}/unsubscribe:
    post:
      summary: End the subscriptions of an actor to a channel
      description: The client is told `TOPIC_FORBIDDEN`. If it asks again, the channel's guard decides. In a cluster all nodes do it.
      operationId: unsubscribe
      security: [{key: []}]
      parameters:
        - {$ref: "#/components/parameters/Actor"}
        - {name: channel, in: query, required: true, schema: {type: string}}
      responses:
        "200":
          description: Done here, and ordered on the other nodes.
          content:
            application/json:
              schema:
                type: object
                required: [ended]
                properties:
                  ended: {type: integer, description: Subscriptions ended on this node.}
        default: {$ref: "#/components/responses/Problem"}
  /v1/channels/{channel}/events:
    get:
      summary: Stream a channel as server-sent events
      description: "A key with the role backend, read or admin bypasses the guard; a client token does not."
      operationId: tailChannel
      security: [{key: []}, {token: []}, {}]
      parameters:
        - {$ref: "#/components/parameters/Channel"}
        - {name: last, in: query, schema: {type: integer, minimum: 0, maximum: 1000}, description: "Start with this many messages of the history."}
        - {name: since, in: query, schema: {type: string}, description: "Resumes after the event with this id, unless Last-Event-ID is sent."}
        - {name: Last-Event-ID, in: header, schema: {type: string}, description: Resumes after this event.}
      responses:
        "200":
          description: Each event is a frame of spec/protocol.md, named by its type.
          content: {text/event-stream: {schema: {type: string}}}
        default: {$ref: "#/components/responses/Problem"}
    options:
      summary: CORS preflight
      operationId: tailChannelPreflight
      security: []
      parameters:
        - {$ref: "#/components/parameters/Channel"}
        - {name: last, in: query, schema: {type: integer, minimum: 0, maximum: 1000}, description: "Start with this many messages of the history."}
        - {name: since, in: query, schema: {type: string}, description: "Resumes after the event with this id, unless Last-Event-ID is sent."}
      responses:
        "204": {description: The origin is allowed.}
        default: {$ref: "#/components/responses/Problem"}
  /v1/queries/{name}/events:
    get:
      summary: Stream a live query as server-sent events
      description: "A key with the role backend, read or admin bypasses the guard; a client token does not."
      operationId: tailQuery
      security: [{key: []}, {token: []}, {}]
      parameters:
        - {name: name, in: path, required: true, schema: {type: string}}
        - {name: input, in: query, schema: {type: string}, description: "The parameters as a JSON object."}
        - {name: actor, in: query, schema: {type: string}, description: 'The actor as JSON: {"id": "7", "claims": {}}, or an object with the claims beside the id. Needs a key.'}
        - {name: since, in: query, schema: {type: string}, description: "Resumes after the event with this id, unless Last-Event-ID is sent."}
        - {name: Last-Event-ID, in: header, schema: {type: string}, description: Resumes after this event.}
      responses:
        "200":
          description: Each event is a frame of spec/protocol.md, named by its type.
          content: {text/event-stream: {schema: {type: string}}}
        default: {$ref: "#/components/responses/Problem"}
    options:
      summary: CORS preflight
      operationId: tailQueryPreflight
      security: []
      parameters:
        - {name: name, in: path, required: true, schema: {type: string}}
        - {name: input, in: query, schema: {type: string}, description: "The parameters as a JSON object."}
        - {name: actor, in: query, schema: {type: string}, description: 'The actor as JSON: {"id": "7", "claims": {}}, or an object with the claims beside the id. Needs a key.'}
        - {name: since, in: query, schema: {type: string}, description: "Resumes after the event with this id, unless Last-Event-ID is sent."}
      responses:
        "204": {description: The origin is allowed.}
        default: {$ref: "#/components/responses/Problem"}
  /v1/key:
    get:
      summary: Identify the key of the request
      operationId: key
      security: [{key: []}]
      responses:
        "200":
          description: Its name and role.
          content:
            application/json:
              schema:
                type: object
                properties: {name: {type: string}, role: {enum: [backend, view, read, admin]}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/console/session:
    post:
      summary: Exchange a sign-in link for a session token
      operationId: consoleSession
      security: [{link: []}]
      responses:
        "200":
          description: A token that stands in for the signing key for 12 hours.
          content:
            application/json:
              schema:
                type: object
                properties: {token: {type: string}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/channels:
    get:
      summary: List channels that have subscribers
      description: "Roles: view, read, admin."
      operationId: listChannels
      security: [{key: []}]
      parameters:
        - {name: prefix, in: query, schema: {type: string}, description: "The start of the name."}
        - {name: sort, in: query, schema: {enum: [name, busy], default: name}, description: "busy merges each node's busiest channels and has no further pages."}
        - {$ref: "#/components/parameters/After"}
        - {$ref: "#/components/parameters/Limit"}
      responses:
        "200":
          description: A page of channels.
          content:
            application/json:
              schema:
                allOf: [{$ref: "#/components/schemas/List"}]
                properties: {items: {type: array, items: {$ref: "#/components/schemas/ChannelStats"}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/documents:
    get:
      summary: List open documents
      description: "Roles: view, read, admin."
      operationId: listDocuments
      security: [{key: []}]
      parameters:
        - {name: prefix, in: query, schema: {type: string}, description: "The start of the name."}
        - {$ref: "#/components/parameters/After"}
        - {$ref: "#/components/parameters/Limit"}
      responses:
        "200":
          description: A page of documents.
          content:
            application/json:
              schema:
                allOf: [{$ref: "#/components/schemas/List"}]
                properties: {items: {type: array, items: {$ref: "#/components/schemas/OpenDocument"}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/documents/{name}:
    get:
      summary: Read a document
      operationId: readDocument
      security: [{key: []}]
      parameters:
        - {name: name, in: path, required: true, schema: {type: string}, description: "The name of the document."}
        - {name: actor, in: query, schema: {type: string}, description: "A user whose guards apply, as the JSON of `{id, claims}`."}
      responses:
        "200":
          description: All that is committed, as one Yjs update.
          headers:
            Tidewire-State: {schema: {type: string}, description: "Names this content, for `Tidewire-If-State`."}
            Tidewire-Authors: {schema: {type: string}, description: "Names the Yjs clients that have written, for `Tidewire-If-State`."}
          content: {application/octet-stream: {}}
        default: {$ref: "#/components/responses/Problem"}
    post:
      summary: Edit a document
      operationId: editDocument
      security: [{key: []}]
      parameters:
        - {name: Tidewire-If-State, in: header, schema: {type: string}, description: "The `Tidewire-State` or `Tidewire-Authors` of a read. If that value has changed since, the edit fails with `CONFLICT`."}
        - {name: name, in: path, required: true, schema: {type: string}, description: "The name of the document."}
        - {name: actor, in: query, schema: {type: string}, description: "A user whose guards apply, as the JSON of `{id, claims}`."}
      requestBody:
        required: true
        description: A Yjs update in format v1.
        content: {application/octet-stream: {}}
      responses:
        "200":
          description: Committed. `stored` is false if the document had all of the update.
          content:
            application/json:
              schema: {type: object, required: [stored], properties: {stored: {type: boolean}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/documents/{name}/seed:
    post:
      summary: Give a document its first content
      operationId: seedDocument
      security: [{key: []}]
      parameters:
        - {name: name, in: path, required: true, schema: {type: string}, description: "The name of the document."}
        - {name: actor, in: query, schema: {type: string}, description: "A user whose guards apply, as the JSON of `{id, claims}`."}
      requestBody:
        required: true
        description: A Yjs update in format v1.
        content: {application/octet-stream: {}}
      responses:
        "200":
          description: "`stored` is false if the document already had rows."
          content:
            application/json:
              schema: {type: object, required: [stored], properties: {stored: {type: boolean}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/connections:
    get:
      summary: List connections
      description: "Roles: view, read, admin."
      operationId: listConnections
      security: [{key: []}]
      parameters:
        - {name: actor, in: query, schema: {type: string}, description: "Only those of this actor."}
        - {name: channel, in: query, schema: {type: string}, description: "Only subscribers of this channel."}
        - {name: slow, in: query, schema: {type: boolean}, description: "Only those that were slow in the last 5 minutes, including closed ones."}
        - {$ref: "#/components/parameters/After"}
        - {$ref: "#/components/parameters/Limit"}
      responses:
        "200":
          description: A page of connections, by id.
          content:
            application/json:
              schema:
                allOf: [{$ref: "#/components/schemas/List"}]
                properties: {items: {type: array, items: {$ref: "#/components/schemas/Connection"}}}
        default: {$ref: "#/components/responses/Problem"}
    post:
      summary: Open a connection over HTTP, where WebSocket is blocked
      description: It is admitted and rejected as a WebSocket is. With `http_fallback` off, the response is 404.
      operationId: openConnection
      security: [{token: []}, {}]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [protocols]
              properties:
                protocols: {type: array, items: {type: string}, description: The subprotocols that a WebSocket would offer.}
      responses:
        "200":
          description: Opened.
          content:
            application/json:
              schema:
                type: object
                required: [id]
                properties: {id: {type: string, description: A secret that stands for the credential from now on.}}
        default: {$ref: "#/components/responses/Problem"}
    options:
      summary: CORS preflight
      operationId: openConnectionPreflight
      security: [{}]
      responses:
        "204": {description: The origin is allowed.}
        default: {$ref: "#/components/responses/Problem"}
  /v1/connections/{connection}:
    get:
      summary: Describe a connection and its subscriptions
      description: "Roles: view, read, admin."
      operationId: getConnection
      security: [{key: []}]
      parameters:
        - {name: connection, in: path, required: true, schema: {type: string}}
      responses:
        "200":
          description: One item, or none if the id is unknown.
          content:
            application/json:
              schema:
                allOf: [{$ref: "#/components/schemas/List"}]
                properties: {items: {type: array, items: {$ref: "#/components/schemas/Connection"}}}
        default: {$ref: "#/components/responses/Problem"}
    delete:
      summary: Close a connection with code 1012, so that its client reconnects
      description: "Role: admin."
      operationId: closeConnection
      security: [{key: []}]
      parameters:
        - {name: connection, in: path, required: true, schema: {type: string}}
      responses:
        "200":
          description: The closed connection.
          content:
            application/json:
              schema:
                allOf: [{$ref: "#/components/schemas/List"}]
                properties: {items: {type: array, items: {$ref: "#/components/schemas/Connection"}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/actors/{actor}:
    get:
      summary: Describe an actor's connections and their subscriptions
      description: "Roles: view, read, admin."
      operationId: getActor
      security: [{key: []}]
      parameters:
        - {$ref: "#/components/parameters/Actor"}
      responses:
        "200":
          description: Up to 100 connections.
          content:
            application/json:
              schema:
                allOf: [{$ref: "#/components/schemas/List"}]
                properties: {items: {type: array, items: {$ref: "#/components/schemas/Connection"}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/queries/{name}/results:
    get:
      summary: List the ten open results of a query whose reads have taken longest
      description: "Roles: read, admin."
      operationId: listResults
      security: [{key: []}]
      parameters:
        - {name: name, in: path, required: true, schema: {type: string}}
      responses:
        "200":
          description: The most expensive first.
          content:
            application/json:
              schema:
                allOf: [{$ref: "#/components/schemas/List"}]
                properties: {items: {type: array, items: {$ref: "#/components/schemas/AdminResult"}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/writes:
    get:
      summary: List recently applied mutations
      description: "Roles: read, admin."
      operationId: listWrites
      security: [{key: []}]
      parameters:
        - {name: actor, in: query, schema: {type: string}, description: "The id of an actor."}
        - {name: entity, in: query, schema: {type: string}}
        - {name: row, in: query, schema: {type: string}, description: "A primary key. Separate its columns by commas."}
        - {$ref: "#/components/parameters/Limit"}
      responses:
        "200":
          description: Newest first, each with the rows that match.
          content:
            application/json:
              schema:
                allOf: [{$ref: "#/components/schemas/List"}]
                properties: {items: {type: array, items: {$ref: "#/components/schemas/AdminWrite"}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/operations:
    get:
      summary: List operations that take or took over a second
      description: "Roles: view, read, admin."
      operationId: listOperations
      security: [{key: []}]
      parameters:
        - {name: actor, in: query, schema: {type: string}, description: "The id of an actor."}
        - {$ref: "#/components/parameters/Limit"}
      responses:
        "200":
          description: The running ones, oldest first, and then the finished ones, newest first.
          content:
            application/json:
              schema:
                allOf: [{$ref: "#/components/schemas/List"}]
                properties: {items: {type: array, items: {$ref: "#/components/schemas/AdminOperation"}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/rejections:
    get:
      summary: List recently rejected tokens, commands, mutations and requests
      description: "Roles: view, read, admin."
      operationId: listRejections
      security: [{key: []}]
      parameters:
        - {name: type, in: query, schema: {type: string}, description: "Such as authenticate, subscribe, publish, mutate, document, stream or object."}
        - {$ref: "#/components/parameters/Limit"}
      responses:
        "200":
          description: Newest first.
          content:
            application/json:
              schema:
                allOf: [{$ref: "#/components/schemas/List"}]
                properties: {items: {type: array, items: {$ref: "#/components/schemas/AdminEvent"}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/trace:
    post:
      summary: Trace an actor or a connection for 5 minutes
      description: "Roles: view, read, admin."
      operationId: startTrace
      security: [{key: []}]
      parameters:
        - {name: actor, in: query, schema: {type: string}, description: "Give either this or connection."}
        - {name: connection, in: query, schema: {type: string}, description: "The id of a connection."}
      responses:
        "200":
          description: Rejections and traced events, newest first.
          content:
            application/json:
              schema:
                allOf: [{$ref: "#/components/schemas/List"}]
                properties: {items: {type: array, items: {$ref: "#/components/schemas/AdminEvent"}}, remainingMs: {type: integer}}
        default: {$ref: "#/components/responses/Problem"}
    get:
      summary: Read a trace
      description: "Roles: view, read, admin."
      operationId: getTrace
      security: [{key: []}]
      parameters:
        - {name: actor, in: query, schema: {type: string}, description: "Give either this or connection."}
        - {name: connection, in: query, schema: {type: string}, description: "The id of a connection."}
      responses:
        "200":
          description: Rejections and traced events, newest first.
          content:
            application/json:
              schema:
                allOf: [{$ref: "#/components/schemas/List"}]
                properties: {items: {type: array, items: {$ref: "#/components/schemas/AdminEvent"}}, remainingMs: {type: integer}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/queries:
    get:
      summary: List live queries with their cost and plan
      description: "Roles: view, read, admin."
      operationId: listQueries
      security: [{key: []}]
      responses:
        "200":
          description: Most expensive first.
          content:
            application/json:
              schema:
                allOf: [{$ref: "#/components/schemas/List"}]
                properties: {items: {type: array, items: {$ref: "#/components/schemas/QueryStats"}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/nodes:
    get:
      summary: List nodes with their load and replication lag
      description: "Roles: view, read, admin."
      operationId: listNodes
      security: [{key: []}]
      responses:
        "200":
          description: By name.
          content:
            application/json:
              schema:
                allOf: [{$ref: "#/components/schemas/List"}]
                properties: {items: {type: array, items: {$ref: "#/components/schemas/NodeStats"}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/config:
    get:
      summary: Read the outcome of each node's last reload
      description: "Roles: view, read, admin."
      operationId: listConfig
      security: [{key: []}]
      responses:
        "200":
          description: By node.
          content:
            application/json:
              schema:
                allOf: [{$ref: "#/components/schemas/List"}]
                properties: {items: {type: array, items: {$ref: "#/components/schemas/NodeConfig"}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/config/reload:
    post:
      summary: Reload the configuration on every node
      description: "Role: admin. Each node reads its own file. The others reload only if the receiving node accepts its file. If any node rejects its file, the response is 422 CONFIG_INVALID, or 503 DATABASE_UNAVAILABLE if it needs the database to check the file."
      operationId: reloadConfig
      security: [{key: []}]
      responses:
        "200":
          description: By node. If it is partial, a node is away, rejected the key or took over 45 seconds, or the cluster engine is down.
          content:
            application/json:
              schema:
                allOf: [{$ref: "#/components/schemas/List"}]
                properties: {items: {type: array, items: {$ref: "#/components/schemas/NodeConfig"}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/profiles/{name}:
    get:
      summary: Take a profile of this node's process
      description: "Role: admin. Without `profiling: true` the response is 404. For `go tool pprof`, the key may also be the password of basic authentication."
      operationId: getProfile
      security: [{key: []}]
      parameters:
        - {name: name, in: path, required: true, schema: {type: string, enum: [cpu, heap, allocs, goroutine, mutex]}}
        - {name: seconds, in: query, schema: {type: integer, minimum: 1, maximum: 300, default: 30}, description: "How long to record. Only for cpu and mutex, of which one each runs at a time."}
      responses:
        "200":
          description: The profile, in the format of pprof.
          content:
            application/octet-stream: {schema: {type: string, format: binary}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/samples:
    get:
      summary: Read the load of the last 15 minutes
      description: "Roles: view, read, admin."
      operationId: listSamples
      security: [{key: []}]
      responses:
        "200":
          description: One sample every 5 seconds, oldest first.
          content:
            application/json:
              schema:
                allOf: [{$ref: "#/components/schemas/List"}]
                properties: {items: {type: array, items: {$ref: "#/components/schemas/Sample"}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/findings:
    get:
      summary: List current problems
      description: "Roles: view, read, admin."
      operationId: listFindings
      security: [{key: []}]
      responses:
        "200":
          description: Critical ones first, at most 10 per code.
          content:
            application/json:
              schema:
                allOf: [{$ref: "#/components/schemas/List"}]
                properties: {items: {type: array, items: {$ref: "#/components/schemas/Finding"}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/audit:
    get:
      summary: Read the audit log
      description: "Roles: view, read, admin."
      operationId: listAudit
      security: [{key: []}]
      responses:
        "200":
          description: Newest first. type is the method, name the path and actor the name of the key.
          content:
            application/json:
              schema:
                allOf: [{$ref: "#/components/schemas/List"}]
                properties: {items: {type: array, items: {$ref: "#/components/schemas/AdminEvent"}}}
        default: {$ref: "#/components/responses/Problem"}
  /v1/cluster:
    get:
      summary: The nodes of the cluster
      operationId: cluster
      security: [{key: []}]
      responses:
        "200":
          description: This node, and all that are there. A node that is alone lists none.
          content:
            application/json:
              schema:
                type: object
                required: [node, ready, nodes]
                properties:
                  node: {type: string, description: The name of this node.}
                  ready: {type: boolean, description: Whether this node takes part.}
                  nodes:
                    type: array
                    items:
                      type: object
                      required: [name, since, seen]
                      properties:
                        name: {type: string}
                        address: {type: string}
                        build: {type: string}
                        version: {type: string, description: "Tidewire's."}
                        since: {type: string, format: date-time}
                        seen: {type: string, format: date-time}
        default: {$ref: "#/components/responses/Problem"}
  /v1/stats:
    get:
      summary: The numbers of this node
      operationId: stats
      security: [{key: []}]
      responses:
        "200":
          description: Current numbers, and totals since the start.
          content:
            application/json:
              schema:
                type: object
                additionalProperties: {type: [integer, string]}
        default: {$ref: "#/components/responses/Problem"}
  /healthz:
    get:
      summary: The process answers
      operationId: healthz
      responses:
        "200": {$ref: "#/components/responses/Status"}
        default: {$ref: "#/components/responses/Problem"}
  /readyz:
    get:
      summary: The node accepts clients and delivers messages
      description: Before the answer, a test message goes through every part of the node that delivers, and through the feed of the database. The answer is 503 while the node starts or drains, and when the test fails.
      operationId: readyz
      responses:
        "200": {$ref: "#/components/responses/Status"}
        default: {$ref: "#/components/responses/Problem"}
  /metrics:
    get:
      summary: Prometheus metrics
      operationId: metrics
      responses:
        "200":
          description: Text exposition format.
          content: {text/plain: {schema: {type: string}}}
components:
  securitySchemes:
    key: {type: http, scheme: bearer, description: A backend key of the server's configuration. docs/operations/monitoring.md#roles lists the roles.}
    link: {type: http, scheme: bearer, description: "What follows `#link=` in the output of `tidewire console`. It works once, within a minute."}
    token: {type: http, scheme: bearer, description: "The token of a client, if the server asks for one."}
  parameters:
    ConnectionId: {name: Tidewire-Connection, in: header, required: true, schema: {type: string}, description: The id of an HTTP connection.}
    Stream: {name: name, in: path, required: true, schema: {type: string, minLength: 1, maxLength: 255}}
    After: {name: after, in: query, schema: {type: string}, description: "The value of next in the previous page."}
    Limit: {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 100}}
    Mutation: {name: name, in: path, required: true, schema: {type: string, maxLength: 64}, description: The name of the mutation.}
    Actor: {name: actor, in: path, required: true, schema: {type: string}, description: The id of the actor.}
    Channel:
      name: channel
      in: path
      required: true
      schema: {$ref: "#/components/schemas/ChannelName"}
      description: The channel, or its pattern with params.
    ChannelParams:
      name: params
      in: query
      schema: {type: string}
      description: "If the channel is a pattern, such as `user.{id}`: the values as a JSON object, such as `{\"id\":\"auth0|5f7c\"}`."
    Object:
      name: object
      in: path
      required: true
      description: The object's id, written like the name of a channel. An object needs no creation.
      schema: {$ref: "#/components/schemas/ChannelName"}
    ObjectChannel:
      name: channel
      in: path
      required: true
      description: A text channel of the object. It is independent of the channels of the WebSocket.
      schema: {type: string, minLength: 1, maxLength: 64, pattern: "^(?!\\.\\.?$)[A-Za-z0-9._:-]+$"}
    Subscription: {name: subscription, in: path, required: true, schema: {type: string}, description: The handle.}
    Wait: {name: wait, in: query, schema: {type: integer, minimum: 0, maximum: 3600000, default: 0}, description: The longest wait in milliseconds. Zero does not wait.}
  requestBodies:
    Text:
      required: true
      content:
        application/json:
          schema:
            type: object
            required: [text]
            additionalProperties: false
            properties:
              text: {type: string, description: "At most 65,536 bytes in UTF-8. Half of a surrogate pair is refused."}
  responses:
    Poll:
      description: Messages, or the end of the subscription.
      content:
        application/json:
          schema:
            oneOf:
              - type: object
                required: [status, messages]
                properties:
                  status: {const: messages}
                  messages:
                    type: array
                    minItems: 1
                    items:
                      type: object
                      required: [number, text]
                      properties:
                        number: {type: integer, minimum: 1}
                        text: {type: string}
              - type: object
                required: [status, reason]
                properties:
                  status: {const: ended}
                  reason: {type: string, description: "The reason given when the channel was closed, \"subscription cancelled\", or the limit that the queue has passed, for example \"backlog over 1 MiB\"."}
    Status:
      description: It is so.
      content:
        application/json:
          schema:
            type: object
            required: [status]
            properties: {status: {type: string}}
    Problem:
      description: The request was refused, and why.
      headers:
        Retry-After: {schema: {type: integer}, description: "The delay in seconds, if it helps to try again."}
        retry-after-ms: {schema: {type: integer}, description: The same in milliseconds.}
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
  schemas:
    Explanation:
      type: object
      required: [reason, index, version]
      properties:
        reason: {enum: [shown, no row, computed, predicate, policy, failure, limit, under way, no write]}
        index: {type: integer, description: "The row's position in the result, or -1."}
        version: {type: integer}
        error: {type: string, description: Why the policy failed.}
        guard: {type: string, description: "Why the query's guard does not admit the actor. The reason is that of the rules alone."}
        costs: {type: array, items: {type: string}, description: Why the result's cost grows with the tenant.}
        leaves: {type: array, items: {type: string}, description: Failed tests of the row's own columns.}
        steps:
          type: array
          items:
            type: object
            required: [depth, holds, text]
            properties:
              depth: {type: integer, description: The number of subqueries around the test.}
              holds: {type: boolean}
              text: {type: string}
    List:
      type: object
      properties:
        next: {type: string, description: "Pass it as after for the next page."}
        partial: {type: boolean, description: "A node did not reply."}
        nodes: {type: object, properties: {asked: {type: integer}, answered: {type: integer}}}
    ChannelStats:
      type: object
      properties:
        name: {type: string}
        subscribers: {type: integer}
        rate: {type: number, description: "Messages per second over the last 5 to 10 seconds."}
        dropped: {type: integer}
    OpenDocument:
      type: object
      properties:
        name: {type: string}
        bytes: {type: integer, description: "The size after compaction, as last measured."}
        maxBytes: {type: integer}
        readers: {type: integer}
        writers: {type: integer}
        actors: {type: array, items: {type: string}, description: "At most 20 from each node."}
    Connection:
      type: object
      properties:
        id: {type: string}
        session: {type: string, description: "Empty for documents, streams and objects."}
        actor: {type: string}
        node: {type: string}
        protocol: {type: string, description: "websocket, http-stream, http-poll, go-ws or sse for a session; hocuspocus or y-websocket for documents; durable-stream or object for a request that waits."}
        since: {type: string, format: date-time}
        queuedBytes: {type: integer}
        subscriptionCount: {type: integer}
        backend: {type: boolean, description: It was opened with a backend key.}
        slowAt: {type: string, format: date-time}
        closed: {type: boolean}
        claims: {type: array, items: {type: string}, description: "Names only."}
        subscriptions: {type: array, items: {$ref: "#/components/schemas/SubscriptionStats"}, description: "The first 200."}
    SubscriptionStats:
      type: object
      properties:
        channel: {type: string}
        query: {type: string}
        document: {type: string}
        stream: {type: string}
        object: {type: string}
        ticket: {type: boolean, description: "It waits for the signal of a live endpoint."}
        route: {type: string, description: "That of the ticket, if its node knows it."}
        queued: {type: integer}
        missed: {type: integer}
        behind: {type: boolean}
        rejected: {type: boolean, description: "A row guard has rejected it. It gets nothing, and waits for access."}
        missingClaims: {type: array, items: {type: string}, description: "Claims that the query's SQL reads and the actor lacks."}
        input: {type: string, description: "The query's input as JSON. Roles: read, admin."}
        asActor: {type: string, description: "The parameter actor for explain. Roles: read, admin."}
    AdminResult:
      type: object
      properties:
        node: {type: string}
        actor: {type: string, description: "One of its subscribers."}
        asActor: {type: string, description: "The parameter actor for explain."}
        input: {type: string, description: "As JSON."}
        subscribers: {type: integer}
        reads: {type: integer}
        readMs: {type: number}
        sql: {type: string, description: "The statement for its rows, with literals in place of parameters."}
    AdminWrite:
      type: object
      properties:
        time: {type: string, format: date-time}
        node: {type: string}
        actor: {type: string}
        mutation: {type: string}
        rows: {type: array, items: {type: object, properties: {entity: {type: string}, key: {type: string, description: "As JSON. Empty for rows whose keys were not recorded."}}}}
        omitted: {type: integer, description: "The number of rows beyond the first 100."}
        matchedNone: {type: boolean, description: "It has changed no row. Otherwise, missing rows are not known."}
    AdminOperation:
      type: object
      properties:
        inputs: {type: array, items: {type: string}, description: "As JSON, cut to 512 bytes. Roles: read, admin."}
        node: {type: string}
        kind: {type: string, description: "Such as mutation, query, guard, row guard, document load or document save."}
        name: {type: string}
        actors: {type: array, items: {type: string}}
        began: {type: string, format: date-time}
        phase: {type: string, description: "Only while it runs."}
        outcome: {type: string, description: "Once it has ended: ok, cancelled or an error code."}
        durationMs: {type: number}
        phasesMs: {type: object, additionalProperties: {type: number}}
        blockers:
          type: array
          items:
            type: object
            properties:
              process: {type: integer, description: "0 for a prepared transaction."}
              role: {type: string}
              application: {type: string}
              state: {type: string}
              command: {type: string, description: "The leading keywords of its last statement."}
              seconds: {type: integer, description: "The age of its transaction."}
              waiting: {type: boolean, description: "It waits for a lock itself."}
              table: {type: string, description: "Where the operation waits."}
    AdminEvent:
      type: object
      properties:
        time: {type: string, format: date-time}
        count: {type: integer, description: "Repetitions."}
        node: {type: string}
        type: {type: string}
        connection: {type: string}
        actor: {type: string}
        address: {type: string}
        name: {type: string, description: "The channel, query or mutation."}
        bytes: {type: integer}
        code: {type: string}
        message: {type: string}
        detail: {type: string, description: "The error text; needs the read role."}
        rule: {type: string, description: "The guard, the entity rules, or the check that a token failed."}
        unverified: {type: boolean, description: "The actor and operands come from a rejected token."}
        durationMs: {type: number, description: "Of a mutation; the longest, if the event was repeated."}
        operands: {type: array, items: {$ref: "#/components/schemas/Operand"}}
    Operand:
      type: object
      properties:
        name: {type: string}
        value: {type: string, description: "JSON, cut at 200 bytes. Input and row values need the read role."}
        missing: {type: boolean}
    QueryStats:
      type: object
      properties:
        name: {type: string}
        table: {type: string}
        class: {type: string}
        reason: {type: string}
        results: {type: integer, description: "Live results in memory."}
        reads: {type: integer}
        readMs: {type: number, description: "Total."}
        runningMs: {type: number, description: "The time so far of slow reads that have not ended."}
        inputs: {type: array, items: {type: string}, description: "Required parameters."}
        plan: {type: array, items: {type: string}}
        advice: {type: array, items: {$ref: "#/components/schemas/Advice"}}
        error: {type: string}
    Advice:
      type: object
      properties:
        table: {type: string}
        problem: {type: string}
        fix: {type: string, description: "SQL."}
        urgent: {type: boolean, description: "The table is large."}
    EndpointRoute:
      type: object
      properties:
        id: {type: integer}
        name: {type: string, description: "Without values, as in /teams/:id/tasks."}
        tickets: {type: integer}
        signals: {type: integer}
        costMs: {type: number, description: "The mean time of its recent requests. In a cluster, the highest of any node."}
        waitMs: {type: number, description: "The mean time that its recent signals have waited for their turn. In a cluster, the highest of any node."}
        readAt: {type: string, format: date-time, description: "The time of the request that `reads` describes."}
        reads:
          type: array
          description: What the last request depends on.
          items:
            type: object
            properties:
              name: {type: string, description: "A table, a view, a function or a statement."}
              followed: {type: string, enum: [key, whole, timer, paused]}
              cause: {type: string}
              fix: {type: string}
    MutationStats:
      type: object
      properties:
        name: {type: string}
        calls: {type: integer}
        rejected: {type: integer}
        failed: {type: integer}
        timeMs: {type: number, description: "Total."}
    NodeStats:
      type: object
      properties:
        name: {type: string}
        build: {type: string}
        version: {type: string, description: "Tidewire's."}
        reachable: {type: boolean}
        stoodDown: {type: string, description: "Why the node sends its clients to other nodes, if it does."}
        connections: {type: integer}
        channels: {type: integer}
        results: {type: integer}
        transports: {type: object, additionalProperties: {type: integer}, description: The connections by their protocol.}
        lagMs: {type: number, description: "Of the previous probe; each request starts the next."}
        committed:
          type: object
          description: "The database's backlog of committed events. Absent unless the webhook is declared or events wait."
          properties:
            backlog: {type: integer}
            backlogSeconds: {type: number, description: "Age of the oldest event."}
            setAside: {type: integer, description: "Events that the backend keeps rejecting."}
            delayed: {type: boolean, description: "The oldest event has waited for more than 30 s."}
            error: {type: string, description: "Why the table cannot be used."}
            lastFailure: {type: string, description: "The error of this node's last failed request."}
        webhooks:
          type: object
          description: "Absent unless the node declares a webhook."
          properties:
            partitions: {type: integer, description: "How many the node owns."}
            backlog: {type: integer, description: "Events that wait in them."}
            backlogSeconds: {type: number, description: "Age of the oldest of these events."}
            failing: {type: boolean}
            delivered: {type: integer}
            dropped: {type: integer}
            failures: {type: integer}
            lastError: {type: string}
            lastErrorAt: {type: string, format: date-time}
    NodeConfig:
      type: object
      properties:
        node: {type: string}
        loadedAt: {type: string, format: date-time, description: "The start, or the last successful reload."}
        digest: {type: string, description: "Identifies the settings in force that all nodes should share."}
        applied: {type: array, items: {type: string}, description: "Keys that this reload changed."}
        pending: {type: array, items: {type: string}, description: "Changed keys that need a restart."}
        rejected: {type: boolean, description: "A later reload failed."}
        code: {type: string, description: "CONFIG_INVALID or DATABASE_UNAVAILABLE, if it failed."}
        error: {type: string, description: "Why it failed. Only for the admin role."}
    Sample:
      type: object
      properties:
        time: {type: string, format: date-time}
        values: {type: object, additionalProperties: {type: number}, description: "connections, and per second: deliveries, dropped, reads, mutations, rejections. Where live endpoints are used, also their signals and lookups per second; share, the backend's workers that all nodes' refetches may keep busy, or 0 under a fixed rate; and period, the longest time in seconds over which a node's pages spread their polls and checks."}
    Finding:
      type: object
      properties:
        code: {type: string}
        severity: {type: string, description: "critical or warning."}
        subject: {type: string}
        message: {type: string}
        fix: {type: string}
        actor: {type: string}
        connection: {type: string}
    ChannelName: {type: string, minLength: 1, maxLength: 255, pattern: "^[A-Za-z0-9_:@~={}-]+(\\.[A-Za-z0-9_:@~={}-]+)*$"}
    History:
      type: object
      required: [channel, offset, epoch, first, messages]
      properties:
        channel: {type: string}
        offset: {type: integer, description: The offset of the channel's newest message.}
        epoch: {type: string}
        first: {type: integer, description: The offset of the oldest message that is kept.}
        messages:
          type: array
          items:
            type: object
            required: [offset, time, id, data]
            properties:
              offset: {type: integer}
              time: {type: string, format: date-time}
              id: {type: string}
              key: {type: string}
              from:
                type: object
                required: [session]
                properties: {actor: {type: string}, session: {type: string}}
              data: {}
    Acks:
      type: object
      required: [offset, lowest, subscribers]
      properties:
        offset: {type: integer, description: The offset of the channel's newest message.}
        lowest: {type: integer, description: All subscribers that acknowledge have done so up to here. It is offset if there are none.}
        subscribers:
          type: array
          items:
            type: object
            required: [session, acked, pending, slow, behind]
            properties:
              session: {type: string}
              actor: {type: string}
              acked: {type: integer}
              pending: {type: integer, description: The number of messages that it has not acknowledged.}
              slow: {type: boolean, description: "An acknowledgement is late, or the window of unacknowledged messages is full."}
              behind: {type: boolean, description: It is getting older messages from the history.}
        nodes: {$ref: "#/components/schemas/Answered"}
    Answered:
      type: object
      description: In a cluster, how many nodes were asked, and how many have answered within a second. The rest is missing.
      required: [asked, answered]
      properties:
        asked: {type: integer}
        answered: {type: integer}
    Message:
      type: object
      required: [data]
      additionalProperties: false
      properties:
        data: {description: "Any JSON value, at most 256 KiB, 32 levels and 10,000 values."}
        id: {type: string, maxLength: 64, description: "Identifies the message to its receivers. If absent, the server makes one."}
        key: {type: string, maxLength: 64, description: "With the policy latest, a message replaces older ones of the same key."}
        params: {$ref: "#/components/schemas/Params"}
    Params:
      type: object
      additionalProperties: {type: [string, number]}
      description: "The values, if the channel is a pattern such as `user.{id}`. Any text is escaped as a name needs it."
    ChannelMessage:
      type: object
      required: [channel, data]
      additionalProperties: false
      properties:
        channel: {$ref: "#/components/schemas/ChannelName"}
        params: {$ref: "#/components/schemas/Params"}
        data: {}
        id: {type: string, maxLength: 64}
        key: {type: string, maxLength: 64}
    Published:
      type: object
      required: [id]
      properties:
        id: {type: string}
        offset: {type: integer, description: Only on a channel with history.}
        epoch: {type: string}
        duplicate: {type: boolean, description: "A message with this id was published before, at this offset. Nothing was published now."}
    Roster:
      type: object
      required: [channel, version, total, members]
      properties:
        channel: {type: string}
        version: {type: integer}
        total: {type: integer}
        members:
          type: array
          maxItems: 256
          items:
            type: object
            required: [id, sessions]
            properties:
              id: {type: string}
              data: {}
              sessions: {type: array, items: {type: string}, maxItems: 16}
              sessionCount: {type: integer}
              state: {type: object, description: The newest state of each session that set one.}
    LogHead:
      type: object
      required: [epoch, first, head]
      properties:
        epoch: {type: string}
        first: {type: integer, description: The seq of the oldest entry that is kept; head + 1 if there is none.}
        head: {type: integer, description: The seq of the newest entry; 0 if there never was one.}
    LogEntry:
      type: object
      required: [seq, time, text]
      properties:
        seq: {type: integer, minimum: 1}
        time: {type: string, format: date-time}
        text: {type: string}
    Write:
      type: object
      properties:
        input: {description: What the mutation takes.}
        before: {type: object, description: "The values that the user saw in the columns that the write changes, for those that end where another write has changed them."}
        sentAgoMs: {type: integer, minimum: 0, description: How long ago the write was sent first. Only if no answer to that came.}
    Written:
      type: object
      required: [result, now]
      properties:
        result: {description: What the mutation returned.}
        records:
          type: array
          description: The records that it changed, as the actor may see them. Absent if they are not known. Those of a repetition have no rows.
          items: {$ref: "#/components/schemas/Record"}
        row: {type: object, description: "The row that a declared insert created, also on a retry. Absent beyond 256 KiB."}
        repeated: {type: boolean, description: It was done before.}
        now: {type: integer, description: "The clock of the server, in Unix milliseconds."}
    Record:
      type: object
      required: [of, id]
      properties:
        of: {type: string, description: The entity.}
        id: {description: "The primary key: a value, or an array for several columns."}
        row: {type: [object, "null"], description: "Null: deleted, or not to be seen. Absent in the answer to a repetition."}
    Problem:
      type: object
      required: [type, title, status, detail, code, fix]
      properties:
        type: {type: string, examples: ["urn:tidewire:error:TOPIC_FORBIDDEN"]}
        title: {type: string}
        status: {type: integer}
        detail: {type: string}
        code: {type: string}
        fix: {type: string}
        retryAfterMs: {type: integer}
        position:
          type: object
          description: With HISTORY_GAP, the current state of the log.
          required: [offset, epoch, first]
          properties: {offset: {type: integer}, epoch: {type: string}, first: {type: integer}}
        reason: {type: string, description: "With MUTATION_REFUSED, the application's own word."}
        columns: {type: array, items: {type: string}, description: "The columns of a violated constraint, unless they are hidden."}
        fields:
          type: array
          maxItems: 20
          description: "With INPUT_INVALID, the fields that fail the mutation's declared input."
          items:
            type: object
            properties:
              name: {type: string, description: "Such as title or lines.2.qty."}
              rule: {type: string, description: "The key of the declaration that failed, or required."}
              message: {type: string}
        step: {type: integer, description: "The rejected step of a mutation with steps, counted from 0."}
        item: {type: integer, description: "The rejected item in that step's list, counted from 0."}
        record: {$ref: "#/components/schemas/Record", description: "With CONFLICT, the record as it is."}
