# frozen_string_literal: true

require 'rails'
require_relative 'tidewire/allowed_writes'
require_relative 'tidewire/body'
require_relative 'tidewire/client'
require_relative 'tidewire/late_actions'
require_relative 'tidewire/late_body'
require_relative 'tidewire/middleware'
require_relative 'tidewire/page'
require_relative 'tidewire/recording'
require_relative 'tidewire/route'
require_relative 'tidewire/session_change'
require_relative 'tidewire/session_guard'
require_relative 'tidewire/shared_pages'

# Tidewire makes pages and JSON responses live. spec/adapters.md has the rules that it follows.
module Tidewire
  # Returns the seconds of a clock that never jumps.
  def self.now = Process.clock_gettime(Process::CLOCK_MONOTONIC)

  # Railtie installs the adapter. Middleware reads its options, after the application's initializers.
  class Railtie < Rails::Railtie
    EFFECTS = {
      'deliver.action_mailer' => 'mail',
      'enqueue.active_job' => 'job',
      'enqueue_at.active_job' => 'job',
      'enqueue_all.active_job' => 'job'
    }.freeze

    config.tidewire = ActiveSupport::OrderedOptions.new
    config.tidewire.skip = []
    config.tidewire.cached_pages = []

    initializer 'tidewire.install' do |app|
      # The outermost middleware also sees the statements of the session.
      app.middleware.unshift(Middleware)
      Rack::Session::Abstract::Persisted.prepend(SessionGuard::Store)
      ActionDispatch::Journey::Router.prepend(Route::Router) if Rails.gem_version < Gem::Version.new('7.1')
      ActiveSupport::Notifications.subscribe('sql.active_record') { |*, payload| Recording.current&.add(payload) }
      EFFECTS.each do |name, effect|
        ActiveSupport::Notifications.subscribe(name) { Recording.current&.add_effect(effect) }
      end
    end
  end
end
