# frozen_string_literal: true

require 'rack/session/abstract/id'

module Tidewire
  # SessionGuard keeps a live request from consuming a flash message or renewing a session. It runs
  # directly inside the session store, and lets that save only if the request has changed more than
  # times. So a rotated token is saved, and Devise's last_request_at is not.
  class SessionGuard
    ISO_TIME = /\A\d{4}-\d\d-\d\d[T ]\d\d:\d\d/
    YEAR_SECONDS = 365 * 24 * 3600

    # Store extends all session stores, wherever they are in the stack.
    module Store
      def context(env, app = @app)
        is_live = Recording.current && env.key?('HTTP_TIDEWIRE_LIVE')
        super(env, is_live ? SessionGuard.new(app) : app)
      end
    end

    def initialize(app)
      @app = app
    end

    def call(env)
      request = ActionDispatch::Request.new(env)
      session = request.session
      before = state_of(session)
      # The request does not see the flash, which belongs to the user's next page.
      flash = take_flash(session)
      response = @app.call(env)
      # Since version 7.1, Rails would add a new CSRF token only while it saves the session.
      request.try(:commit_csrf_token)
      take_flash(session)
      options = request.session_options
      options[:skip] = true if state_of(session) == before && !options[:renew]
      session['flash'] = flash if flash
      response
    end

    private

    # Deleting a key would start a session if there is none.
    def take_flash(session) = (session.delete('flash') if session.key?('flash'))

    # The id is read first, since loading an expired session replaces it.
    def state_of(session) = [session.id.to_s, without_times(session.to_hash.except('flash').as_json)]

    def without_times(value)
      case value
      when Hash then value.transform_values { |member| without_times(member) }
      when String then ISO_TIME.match?(value.b) ? :time : value
      when Numeric then (value - Time.now.to_i).abs < YEAR_SECONDS ? :time : value
      else value
      end
    end
  end
end
