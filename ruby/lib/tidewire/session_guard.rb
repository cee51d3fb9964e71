# frozen_string_literal: true

require 'rack/session/abstract/id'

module Tidewire
  # SessionGuard follows the session of one request, from directly inside the session store. It notes
  # the change in the recording. It also hides the flash from a live request, and decides whether the
  # store saves that request's session.
  class SessionGuard
    FLASH = 'flash'

    # Store extends all session stores, wherever they are in the stack.
    module Store
      def context(env, app = @app)
        recording = Recording.current
        super(env, recording ? SessionGuard.new(app, recording) : app)
      end
    end

    # Session tells the guard when the application loads a session, so that the guard never loads one.
    module Session
      # Extends the class of a session, whose name differs between versions of Rails and Rack, and
      # reports whether that has been possible.
      def self.extends?(session)
        session.class.prepend(self) if !session.is_a?(self) && session.respond_to?(:load!, true)
        session.is_a?(self)
      end

      attr_writer :tidewire_guard

      private

      def load!
        guard = @tidewire_guard
        @tidewire_guard = nil
        guard ? guard.loading { super() } : super
      end
    end

    def initialize(app, recording)
      @app = app
      @recording = recording
    end

    def call(env)
      request = ActionDispatch::Request.new(env)
      @session = request.session
      return @app.call(env) unless Session.extends?(@session)

      @live = env['HTTP_TIDEWIRE_LIVE']
      target = request.original_fullpath
      @session.loaded? ? loading { nil } : @session.tidewire_guard = self
      response = @app.call(env)
      # Since version 7.1, Rails would add a new CSRF token only while it saves the session.
      request.try(:commit_csrf_token) if @live
      @session.tidewire_guard = nil
      change = SessionChange.new(@before, snapshot, target:, refresh: refresh?) if @session.loaded?
      @recording.session_change = change
      @live ? limit_saving(env, response, change) : response
    end

    # Notes the session that the block loads.
    def loading
      @sent_id = @session.id.to_s # Loading an expired session replaces its id.
      yield
      @loaded_id = @session.id.to_s
      @stored_flash = @session.delete(FLASH) if @live
      @before = snapshot
    end

    private

    def refresh? = @live == Middleware::REFRESH
    def snapshot = SessionChange.snapshot(@session.to_hash.except(FLASH, 'session_id'))

    # Returns the response, after it has told the store whether to save.
    def limit_saving(env, response, change)
      status, headers, body = response
      has_new_flash = change && restore_flash
      if @session.options[:renew] || (change && @session.id.to_s != @sent_id)
        is_saved = true
      elsif refresh? && change&.any?
        page, body = Body.read(env, status, Middleware::Headers[headers], body)
        is_saved = change.saved_by_refresh?(page&.html || '')
      else
        is_saved = has_new_flash || change&.any?
      end
      @session.options[:skip] = true unless is_saved
      [status, headers, body]
    end

    # Puts the stored messages back, and reports whether the request has added any that are kept.
    def restore_flash
      added = @session.delete(FLASH)
      added = nil if refresh?
      stored = @stored_flash if @session.id.to_s == @loaded_id # Otherwise the session has been reset.
      flash = stored.is_a?(Hash) && added.is_a?(Hash) ? stored.deep_merge(added) : added || stored
      @session[FLASH] = flash if flash
      added.present?
    end
  end
end
