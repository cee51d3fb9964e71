# frozen_string_literal: true

# This is the fixture that test/adapters/README.md defines. The routes below /rails are for the
# checks in rails_test.go.
require 'logger'
require 'rails'
require 'active_record/railtie'
require 'action_controller/railtie'
require 'action_mailer/railtie'
require 'active_job/railtie'
require_relative '../../../../ruby/lib/tidewire'

$stdout.sync = true
ENV['DATABASE_URL'] = ENV.fetch('DATABASE_URL').sub(/\Amysql:/, 'mysql2:').sub(%r{\Asqlite://}, 'sqlite3:')

# MemberLookup reads a row in a middleware, as a session would.
class MemberLookup
  def initialize(app)
    @app = app
  end

  def call(env)
    Member.where(id: env['HTTP_X_MEMBER'].to_i).pick(:name) if env['HTTP_X_MEMBER']
    @app.call(env)
  end
end

# Fixture is the application.
class Fixture < Rails::Application
  config.load_defaults Rails::VERSION::STRING.to_f
  config.root = ENV.fetch('FIXTURE_DIR')
  config.eager_load = false
  config.cache_classes = true
  config.secret_key_base = 'a' * 64
  config.logger = Logger.new($stdout, level: :warn)
  config.log_level = :warn
  config.active_record.async_query_executor = :global_thread_pool if Rails::VERSION::MAJOR >= 7
  config.action_mailer.delivery_method = :test
  config.active_job.queue_adapter = :test
  config.session_store :cookie_store, key: '_session', expire_after: 3600
  config.content_security_policy_nonce_generator = ->(_request) { SecureRandom.base64(16) }
  config.middleware.insert_before 0, Rack::Deflater, if: ->(env, *) { env['PATH_INFO'] == '/page/gzip' }
  config.middleware.use MemberLookup
  config.tidewire.skip = ['/skipped']
  config.tidewire.cached_pages = ['/play/listed']
end

# Shop is an engine, which is mounted below a parameter.
class Shop < Rails::Engine
  config.root = ENV.fetch('FIXTURE_DIR')
end

Fixture.initialize!

require_relative 'models'
require_relative 'controllers'

Shop.routes.draw { get '/teams/:v', to: 'tasks#team' }

Fixture.routes.draw do
  %w[team token list like prepared].each { |name| get "/tasks/#{name}", to: "tasks##{name}" }
  %w[many plain].each { |name| get "/#{name}", to: "tasks##{name}" }
  %w[plain gzip etag seen].each { |name| get "/page/#{name}", to: "pages##{name}" }
  TrapsController.public_instance_methods(false).each { |name| get "/rails/#{name}", to: "traps##{name}" }
  %w[play late-1 late-2 late-3].each { |route| get "/#{route}/:name", to: Play }
  get '/status', to: 'tasks#with_status'
  get '/stream', to: 'streams#events'
  get '/login', to: 'pages#login'
  get '/page/flash', to: 'pages#messages'
  post '/page/plain', to: 'pages#plain'
  get '/skipped/page', to: 'pages#plain'
  get '/skipped/many', to: 'tasks#many'
  get '/rails/threaded', to: 'streams#threaded'
  get '/rails/teams/:v/tasks', to: 'tasks#team'
  get '/rails/second/:v', to: 'tasks#plain', constraints: ->(_request) { false }
  get '/rails/second/*rest', to: 'tasks#team'
  mount Shop => '/rails/shops/:shop'
  mount ->(_env) { [200, {}, Task.where(id: 1).pluck(:title)] } => '/rails/rack'
end
