# frozen_string_literal: true

module Tidewire
  # Middleware records each GET request, and gives its response a ticket. It also serves the script.
  class Middleware
    SCRIPT_PATH = '/_tidewire.js'
    # The script fetches its page again with this value of Tidewire-Live.
    REFRESH = 'page'
    # This ticket keeps a page from making any request.
    PAUSED = 'paused'
    REDIRECTS = [301, 302, 303, 307, 308].freeze
    # A CDN prefers these headers to Cache-Control.
    CDN_HEADERS = /cdn-cache-control\z|\Asurrogate-control\z/i
    # Either class ignores the case of names. The first is that of Rack 3.
    Headers = defined?(Rack::Headers) ? Rack::Headers : Rack::Utils::HeaderHash

    def initialize(app, options = Rails.configuration.tidewire)
      @app = app
      # Tidewire does not follow the database of the application's tests.
      @skip = options.fetch(:enabled) { !Rails.env.test? } ? Array(options[:skip]) : ['']
      url = options[:url] || ENV['TIDEWIRE_URL'].presence || 'http://127.0.0.1:8080'
      @public_url = options[:public_url] || ENV['TIDEWIRE_PUBLIC_URL'].presence || url
      @client = Client.new(url, options[:key] || ENV.fetch('TIDEWIRE_KEY', nil))
    end

    def call(env)
      return @app.call(env) unless env['REQUEST_METHOD'] == 'GET'

      # The router changes these members of env.
      root = env['SCRIPT_NAME'].presence || Rails.configuration.relative_url_root.to_s.chomp('/')
      path = "#{env['SCRIPT_NAME']}#{env['PATH_INFO']}"
      return script if path.delete_prefix(root) == SCRIPT_PATH
      return @app.call(env) if path.start_with?(*@skip)

      record(env, path, root)
    end

    private

    def script
      text = @client.script
      return [503, { 'content-type' => 'text/plain', 'cache-control' => 'no-store' }, []] unless text

      [200, { 'content-type' => 'text/javascript; charset=utf-8', 'cache-control' => 'public, max-age=3600' }, [text]]
    end

    def record(env, path, root)
      live = env['HTTP_TIDEWIRE_LIVE']
      prepare(env)
      recording = Recording.new
      status, headers, body = response = Recording.into(recording) { @app.call(env) }
      return redirected(Headers[headers], body) if live == REFRESH && REDIRECTS.include?(status)
      return response if recording.empty? || !(status.to_i.between?(200, 299) || status == 304)

      headers = Headers[headers]
      live ? forbid_caching(headers) : vary(headers)
      return [status, headers, body] unless complete?(env, headers, body)

      if status == 200 && headers['content-type']&.match?(%r{\Atext/html}i)
        body = [drain(body)]
        page = Page.read(body.first, headers)
      end
      headers['tidewire-ticket'] = ticket(recording, path, page:, live:) if page || live
      if page
        body = [page.with(headers['tidewire-ticket'], root + SCRIPT_PATH, @public_url)]
        headers['content-length'] = body.first.bytesize.to_s
      end
      [status, headers, body]
    end

    # Without an answer, nobody has judged a page's write, which polling would repeat.
    def ticket(recording, path, page:, live:)
      issued = @client.ticket(recording, path, page:)
      issued == Client::NO_TICKET && !live && recording.write? ? PAUSED : issued
    end

    # Removes the headers that would keep a page from getting its tags.
    def prepare(env)
      %w[HTTP_IF_NONE_MATCH HTTP_IF_MODIFIED_SINCE].each { env.delete(_1) } if env['HTTP_TIDEWIRE_LIVE'] == REFRESH
      return unless env['HTTP_ACCEPT_ENCODING'] && env['HTTP_ACCEPT']&.include?('text/html')

      # Ruby can decode neither Brotli nor Zstandard.
      env['HTTP_ACCEPT_ENCODING'] = env['HTTP_ACCEPT_ENCODING'].b.split(',').grep(/gzip|identity/).join(',').strip
    end

    # Reports whether a body is in memory, and so is neither a stream nor a file. The controller knows
    # that better than the body, which other middleware may have wrapped.
    def complete?(env, headers, body)
      return false if headers['content-disposition']&.match?(/\Aattachment/i)
      return false if headers['content-type']&.start_with?('text/event-stream')

      controller = env['action_controller.instance']
      controller ? controller.response_body.is_a?(Array) : body.respond_to?(:to_ary) && !body.respond_to?(:to_path)
    end

    def drain(body)
      bytes = String.new
      body.each { |part| bytes << part.b }
      bytes
    ensure
      body.try(:close)
    end

    # The login may be on another origin, to which the script could not follow a redirect.
    def redirected(headers, body)
      body.try(:close)
      %w[location content-type content-length content-encoding transfer-encoding].each { headers.delete(_1) }
      forbid_caching(headers)
      headers['tidewire-redirect'] = '1'
      [204, headers, []]
    end

    # A cache would answer the next live request with the old rows.
    def forbid_caching(headers)
      headers['cache-control'] = 'no-store'
      headers.keys.grep(CDN_HEADERS).each { headers.delete(_1) }
    end

    # A cache must not answer a live request with this response.
    def vary(headers)
      headers['vary'] = [*headers['vary'], 'Tidewire-Live'].join(', ')
    end
  end
end
