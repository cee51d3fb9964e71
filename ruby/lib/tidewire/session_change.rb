# frozen_string_literal: true

require 'set'

module Tidewire
  # SessionChange judges what a request has done to its session, by the rules of spec/adapters.md.
  # It compares snapshots, which have each value under the path of its keys. The snapshot of
  # { user: { name: 'Ann' } } is { ['user'] => :container, ['user', 'name'] => 'Ann' }.
  class SessionChange
    MIN_SECRET = 6
    MIN_TOKEN = 20
    # A larger session has no snapshot. It counts as changed, but has no texts.
    MAX_VALUES = 10_000
    MAX_DEPTH = 32
    # A body is searched for this many texts, and for this many parts of each.
    MAX_TEXTS = 100
    MAX_PARTS = 10
    YEAR_SECONDS = 365 * 24 * 3600
    ISO_TIME = /\A\d{4}-\d\d-\d\d[T ]\d\d:\d\d/
    CSRF_KEY = /\A_token\z|csrf|xsrf/i
    ADDRESS = %r{\A(/|https?://)}
    ESCAPED = /[<>&"']/

    class << self
      # Returns the snapshot of a session's values, or nil if they are too many.
      def snapshot(values)
        catch(:too_large) { {}.tap { add_value(_1, [], values) } }
      end

      private

      def add_value(snapshot, path, value)
        throw :too_large if snapshot.size > MAX_VALUES || path.size > MAX_DEPTH

        case value
        when nil then nil
        when Hash
          snapshot[path] = :container
          value.each { |key, member| add_value(snapshot, [*path, key.to_s], member) }
        when Array then add_value(snapshot, path, value.each_index.zip(value).to_h)
        when String, Symbol then snapshot[path] = ISO_TIME.match?(value.to_s.b) ? :time : value.to_s.dup
        when Integer, Float then snapshot[path] = recent?(value) || recent?(value / 1000) ? :time : value
        when true, false then snapshot[path] = value
        else add_object(snapshot, path, value)
        end
      end

      # Only a store that uses Marshal keeps objects. They may refer to each other.
      def add_object(snapshot, path, object)
        return snapshot[path] = :time if object.respond_to?(:strftime)

        add_value(snapshot, path, object.as_json)
      rescue StandardError, SystemStackError
        throw :too_large
      end

      def recent?(seconds) = (seconds - Time.now.to_i).abs < YEAR_SECONDS
    end

    # The target is the request's path and query, as they were sent.
    def initialize(before, after, target:, refresh:)
      @is_unknown = before.nil? || after.nil?
      @before, @after = @is_unknown ? [{}, {}] : [before, after]
      @target = target
      @is_refresh = refresh
    end

    # Reports whether more has changed than the values of times.
    def any? = @is_unknown || @before != @after

    # Reports whether a body could show a secret.
    def suspect? = suspects.any?

    # Reports whether the request has consumed or issued a text that its body shows.
    def secret?(body) = suspects.first(MAX_TEXTS).any? { shows?(body, _1) }

    # Reports whether a refresh with this body saves its session.
    def saved_by_refresh?(body)
      changed = @after.reject { |path, value| @before[path] == value }
      has_csrf_token = changed.any? { |path, value| value.is_a?(String) && csrf?(path) }
      tokens = texts(changed).select { |path, text| text.size >= MIN_TOKEN && text?(path, @before[path]) }
      has_token = has_csrf_token || tokens.values.first(MAX_TEXTS).any? { !shows?(body, _1) }
      has_token && !secret?(body)
    end

    private

    def suspects
      @suspects ||= begin
        removed = texts(@before.reject { |path, _| @after.key?(path) }).values
        @is_refresh ? removed + new_texts.select { _1.size >= MIN_SECRET } : removed
      end
    end

    def new_texts
      known = @before.values.to_set
      texts(@after.reject { |_, value| known.include?(value) }).values
    end

    def texts(snapshot) = snapshot.select { |path, value| text?(path, value) }
    def text?(path, value) = value.is_a?(String) && !value.empty? && !csrf?(path) && !address?(value.b)
    def csrf?(path) = path.any? { CSRF_KEY.match?(_1.b) }
    def address?(bytes) = ADDRESS.match?(bytes) || decoded_target.include?(bytes)

    def decoded_target
      @decoded_target ||= @target.b.sub(/\?.*/m) { _1.tr('+', ' ') }.gsub(/%\h\h/) { _1[1, 2].hex.chr }.b
    end

    def shows?(body, text)
      parts = text.b.split(ESCAPED).reject(&:empty?)
      parts.any? && parts.first(MAX_PARTS).all? { body.include?(_1) }
    end
  end
end
