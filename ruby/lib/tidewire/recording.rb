# frozen_string_literal: true

require 'json'
require 'set'

module Tidewire
  # Recording has the statements of one request, each once, and its effect.
  class Recording
    # The server takes a body of 1 MiB. The rest is for the members around the statements.
    MAX_BYTES = 1_000_000
    MAX_TEXT_BYTES = 1000
    # The server cannot parse this statement, and so lets the ticket expire soon.
    UNKNOWN = '{"sql":""}'
    # This stands for a write that is left out. The server pauses a page that has made one.
    UNKNOWN_WRITE = '{"sql":"CALL"}'
    WRITE = %r{
      \A(?:\s|--[^\n]*+\n|/\*[^*]*+\*++(?:[^/*][^*]*+\*++)*+/)*+
      (?:with\b.*?\b)?(?:insert|update|delete|replace|merge|call)\b
    }imx
    LITERAL = /'[^']*+'|\b\d++\b/
    # The server matches this parameter with every value.
    ANY_VALUE = {}.freeze
    # Statements with these names neither read what a page shows nor perform an action.
    IGNORED = /\A(SCHEMA\z|TRANSACTION\z|Solid(Cache|Cable)::|ActiveRecord::SessionStore::Session (Create|Update))/
    # Rails 6 runs this without a name when it opens a connection.
    VERSION_QUERY = 'SELECT sqlite_version(*)'

    class << self
      def current = locals[:tidewire_recording]

      # Gives a recording the statements that the block runs. Rails reports an asynchronous query to
      # the thread that uses its result.
      def into(recording)
        outer = current
        locals[:tidewire_recording] = recording
        yield
      ensure
        locals[:tidewire_recording] = outer
      end

      # Returns the settings of the primary database, which Tidewire follows.
      def primary
        @primary ||= begin
          all = ActiveRecord::Base.configurations
          (all.configs_for(env_name: Rails.env, name: 'primary') || all.find_db_config(Rails.env)).configuration_hash
        end
      end

      private

      # Since version 7, Rails knows whether the server runs requests in threads or in fibers.
      def locals
        defined?(ActiveSupport::IsolatedExecutionState) ? ActiveSupport::IsolatedExecutionState : Thread.current
      end
    end

    # This has the JSON of one write for each form. A form is the hash of SQL without its literals.
    attr_reader :writes
    # The first effect is mail, job or secret.
    attr_reader :effect
    # This is nil unless the application has loaded its session.
    attr_accessor :session_change

    def initialize
      @began_at = Tidewire.now
      @statements = Set.new
      @bytes = 0
      @writes = {}
      @sources = Hash.new { |known, pool| known[pool] = source_of(pool) }.compare_by_identity
    end

    def empty? = @statements.empty?

    # Adds the payload of a notification. It never raises, since that would fail the statement.
    def add(payload)
      return if IGNORED.match?(payload[:name].to_s) || payload[:sql] == VERSION_QUERY

      sql = payload[:sql].b
      source = @sources[payload[:connection].try(:pool)]
      json = json_of(payload) unless source == :other
      WRITE.match?(sql) ? add_write(sql.gsub(LITERAL, '').hash, json) : add_statement(json, UNKNOWN)
      # A replica has the same tables, but may still lack a change at its signal.
      @statements << UNKNOWN if source == :replica
    rescue StandardError
      @statements << UNKNOWN
    end

    # Adds a write, whose JSON is nil if Tidewire cannot judge it.
    def add_write(form, json)
      @writes[form] = add_statement(json, UNKNOWN_WRITE)
    end

    def add_effect(name)
      @effect = name if @effect.nil?
    end

    # Returns a recording of the writes and the effect that another one lacks, or nil if there are none.
    def actions_beyond(other)
      rest = Recording.new
      @writes.each { |form, json| rest.add_write(form, json) unless other.writes.key?(form) }
      rest.add_effect(@effect) unless other.effect
      rest if rest.effect || !rest.empty?
    end

    # Returns the milliseconds from the start of the request until a time of Tidewire.now.
    def took_ms(time) = (time - @began_at) * 1000

    # Returns the body of the request for a ticket, which the server reads before the deadline.
    def body(deadline)
      %({"age_ms":#{((deadline - @began_at) * 1000).ceil},"statements":[#{@statements.to_a.join(',')}]})
    end

    private

    # Adds a statement, or its stand-in if it is nil or does not fit. Returns what it has added.
    def add_statement(json, stand_in)
      return json if @statements.include?(json)

      @bytes += json.bytesize + 1 if json
      added = json && @bytes <= MAX_BYTES ? json : stand_in
      @statements << added
      added
    end

    # Returns :primary, :replica or :other.
    def source_of(pool)
      settings = pool.db_config.configuration_hash
      return :other if settings[:database] != Recording.primary[:database]

      settings.slice(:host, :port) == Recording.primary.slice(:host, :port) ? :primary : :replica
    rescue StandardError
      :other
    end

    # Returns a statement as JSON, or nil if it cannot be encoded.
    def json_of(payload)
      binds = payload[:type_casted_binds]
      binds = binds.call if binds.respond_to?(:call) # The query cache casts them only on demand.
      JSON.generate({ sql: payload[:sql], params: Array(binds).map { |value| param(value) } })
    rescue StandardError
      nil
    end

    def param(value)
      case value
      when nil, true, false, Integer then value
      when String then text?(value) ? value : ANY_VALUE
      else ANY_VALUE
      end
    end

    def text?(value)
      is_binary = value.encoding == Encoding::BINARY && !value.ascii_only?
      value.bytesize <= MAX_TEXT_BYTES && value.valid_encoding? && !is_binary
    end
  end
end
