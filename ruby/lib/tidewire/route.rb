# frozen_string_literal: true

module Tidewire
  # Route is the name of a request in Tidewire's console: a template such as /tasks/:id, or the path.
  class Route
    KEY = 'tidewire.route'
    FORMAT = '(.:format)'

    # Router notes each route when it is tried, so the one that has responded stays. Rails does
    # that itself since version 7.1.
    module Router
      private

      def find_routes(request)
        candidates = super
        return candidates unless Recording.current

        Enumerator.new do |tried|
          candidates.each do |candidate|
            request.set_header(KEY, candidate.last)
            tried << candidate
          end
        end
      end
    end

    attr_reader :name

    # Reads the route from the environment of a request that has had its response.
    def initialize(env, path)
      pattern = env[KEY]&.path&.spec&.to_s || ActionDispatch::Request.new(env).try(:route_uri_pattern)
      # A mounted Rack application has one pattern, without a format, for all of its own routes.
      @is_template = pattern && (pattern.end_with?(FORMAT) || env.key?('action_controller.instance'))
      @name = @is_template ? pattern.delete_suffix(FORMAT) : path
    end

    def template? = @is_template
  end
end
