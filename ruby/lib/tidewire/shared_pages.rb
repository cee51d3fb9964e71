# frozen_string_literal: true

require 'set'

module Tidewire
  # SharedPages recognizes the pages that are left to shared caches, since each viewer of a live page
  # would pass the cache. Threads may share it.
  class SharedPages
    MAX_LOGGED_ROUTES = 100
    DIRECTIVE = /([\w-]+)(?:="?(\d*))?/

    # The pages below the prefixes are live nevertheless.
    def initialize(live_prefixes)
      @live_prefixes = live_prefixes
      @mutex = Mutex.new
      @logged = Set.new
    end

    def include?(path, headers)
      directives = Array(headers['cache-control']).join(',').b.downcase.scan(DIRECTIVE).to_h
      return false if directives.keys.intersect?(%w[private no-cache no-store])

      age = directives.fetch('s-maxage') { directives['max-age'] if directives.key?('public') }
      age.to_i.positive? && !path.start_with?(*@live_prefixes)
    end

    # Says once that a route is not live.
    def log(route)
      return unless @mutex.synchronize { @logged.size < MAX_LOGGED_ROUTES && @logged.add?(route.name) }

      Rails.logger&.warn("tidewire: #{route.name.inspect} is not live, since shared caches may keep it: " \
                         'list it in config.tidewire.cached_pages to make it live')
    end
  end
end
