# frozen_string_literal: true

require 'rack/body_proxy'

module Tidewire
  # LateBody is a response's body that records what follows the response: its own closing, and the
  # server's callbacks. It gives its block the recording after each step that has added an action.
  class LateBody < Rack::BodyProxy
    CALLBACKS = %w[rack.after_reply rack.response_finished].freeze

    def initialize(body, env, &on_action)
      # The server runs its callbacks after it has closed the body.
      super(body) { CALLBACKS.each { |key| env[key]&.map! { recorded(_1) } } }
      @on_action = on_action
      @late = Recording.new
    end

    def close = record { super() }

    private

    def recorded(callback) = ->(*arguments) { record { callback.call(*arguments) } }

    def record(&)
      before = [@late.writes.size, @late.effect]
      Recording.into(@late, &)
    ensure
      @on_action.call(@late) if before != [@late.writes.size, @late.effect]
    end
  end
end
