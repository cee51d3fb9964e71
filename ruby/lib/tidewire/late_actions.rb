# frozen_string_literal: true

module Tidewire
  # LateActions remembers what the requests of each route have done after their responses. Threads
  # may share it.
  class LateActions
    LIFE_SECONDS = 300
    MAX_ROUTES = 500
    MAX_WRITES = 20
    MAX_WRITE_BYTES = 10_000

    def initialize
      @mutex = Mutex.new
      # Each route has its writes by form and its effect under :effect, each with the time of its end.
      # The oldest key comes first, and the hash of a route is never changed.
      @routes = {}
    end

    # Remembers the writes and the effect of a recording.
    def add(route, late)
      ends_at = Tidewire.now + LIFE_SECONDS
      writes = late.writes.transform_values { [_1.bytesize > MAX_WRITE_BYTES ? Recording::UNKNOWN_WRITE : _1, ends_at] }
      @mutex.synchronize do
        known = @routes.delete(route.name) || {}
        effect = late.effect ? { effect: [late.effect, ends_at] } : known.slice(:effect)
        latest = known.except(:effect, *writes.keys).merge(writes).to_a.last(MAX_WRITES)
        @routes[route.name] = latest.to_h.merge(effect)
        @routes.shift if @routes.size > MAX_ROUTES
      end
    end

    # Adds what a route has lately done to the recording of one of its requests.
    def attach(route, recording)
      @mutex.synchronize { @routes[route.name] }&.each do |key, (value, ends_at)|
        next if ends_at < Tidewire.now

        key == :effect ? recording.add_effect(value) : recording.add_write(key, value)
      end
    end
  end
end
