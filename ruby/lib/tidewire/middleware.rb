# frozen_string_literal: true

module Tidewire
  # Middleware records each GET request, and gives its response a ticket. It also serves the script.
  class Middleware
    SCRIPT_PATH = '/_tidewire/script'
    SCRIPT = File.binread(File.join(__dir__, 'page.min.js')).freeze
    # The script fetches its page again with this value of Tidewire-Live.
    REFRESH = 'page'
    REDIRECTS = [301, 302, 303, 307, 308].freeze
    # A CDN prefers these headers to Cache-Control.
    CDN_HEADERS = /cdn-cache-control\z|\Asurrogate-control\z/i
    # Either class ignores the case of names. The first is that of Rack 3.
    Headers = defined?(Rack::Headers) ? Rack::Headers : Rack::Utils::HeaderHash

    def initialize(app, options = Rails.configuration.tidewire)
      @app = app
      return unless enabled?(options[:enabled])

      key = options[:key] || ENV.fetch('TIDEWIRE_KEY', nil)
      if key.blank?
        Rails.logger&.warn('tidewire: TIDEWIRE_KEY is not set, so nothing is live')
        return
      end
      url = options[:url] || ENV['TIDEWIRE_URL'].presence || 'http://127.0.0.1:8080'
      @public_url = options[:public_url] || ENV['TIDEWIRE_PUBLIC_URL'].presence || url
      @skip = Array(options[:skip])
      @shared_pages = SharedPages.new(Array(options[:cached_pages]))
      @allowed_writes = AllowedWrites.new
      @late_actions = LateActions.new
      @client = Client.new(url, key) # Without a client, the adapter is off.
    end

    def call(env)
      return @app.call(env) unless @client && env['REQUEST_METHOD'] == 'GET'

      # The router changes these members of env.
      root = (env['SCRIPT_NAME'].presence || Rails.configuration.relative_url_root.to_s).chomp('/')
      path = "#{env['SCRIPT_NAME']}#{env['PATH_INFO']}"
      return script if path.delete_prefix(root) == SCRIPT_PATH
      return @app.call(env) if path.start_with?(*@skip)

      record(env, path, root)
    end

    private

    def enabled?(option)
      value = option.nil? ? ENV.fetch('TIDEWIRE_ENABLED', '') : option.to_s
      case value
      when '' then !Rails.env.test? # Tidewire does not follow the database of the application's tests.
      when '1', 'true' then true
      when '0', 'false' then false
      else raise ArgumentError, "TIDEWIRE_ENABLED is #{value.inspect}, but must be 1, true, 0 or false"
      end
    end

    def script
      headers = { 'content-type' => 'text/javascript; charset=utf-8', 'cache-control' => 'public, max-age=3600' }
      [200, headers.merge('content-length' => SCRIPT.bytesize.to_s), [SCRIPT]]
    end

    def record(env, path, root)
      live = env['HTTP_TIDEWIRE_LIVE']
      restore_referer(env) if live == REFRESH
      limit_encodings(env)
      recording = Recording.new
      status, headers, body = response = Recording.into(recording) { @app.call(env) }
      return redirected(Headers[headers], body) if live == REFRESH && REDIRECTS.include?(status)

      may_have_acted = recording.effect || recording.session_change&.suspect?
      return response unless accepted?(status.to_i) && (may_have_acted || !recording.empty?)

      headers = Headers[headers]
      [status, headers, make_live(env, recording, [status, headers, body], path, root)]
    end

    # Changes the headers of an accepted response, and returns its body.
    def make_live(env, recording, response, path, root)
      status, headers, body = response
      live = env['HTTP_TIDEWIRE_LIVE']
      page, body = Body.read(env, status, headers, body)
      recording.add_effect('secret') if page && recording.session_change&.secret?(page.html)
      return body if recording.empty? && !(page && recording.effect)

      if page && !live && @shared_pages.include?(path, headers)
        @shared_pages.log(Route.new(env, path))
        return body
      end
      live ? forbid_caching(headers) : vary(headers)
      return body unless page || (live && Body.complete?(env, headers, body))

      route = Route.new(env, path)
      @late_actions.attach(route, recording)
      if page
        answer = page_answer(recording, route, live)
        bytes = page.with(answer, root + SCRIPT_PATH, @public_url)
        body = Body.replace(body, bytes)
        headers['content-length'] = bytes.bytesize.to_s
        headers['tidewire-acted'] = recording.effect if recording.effect
      else
        answer = @client.ask(recording, route, page: false)
      end
      # No script can read the header of a navigation, and it could overflow a proxy's buffer.
      add_tickets(headers, answer) unless page && env['HTTP_SEC_FETCH_MODE'] == 'navigate'
      LateBody.new(body, env) do |late|
        @late_actions.add(route, late)
        report(late.actions_beyond(recording), route, answer.ticket) if page
      end
    end

    # The ticket of a rejected request would show when a forbidden row changes. 207 has a rejected part.
    def accepted?(status) = (status.between?(200, 299) && status != 207) || status == 304

    def page_answer(recording, route, live)
      answer = @client.ask(recording, route, page: true)
      return Client::PAUSED if recording.effect # A node of the previous release ignores effects.

      forms = recording.writes.keys
      if answer == Client::NO_TICKET
        # Nobody has judged this request's writes, which polling would repeat.
        may_poll = live == REFRESH || forms.all? { @allowed_writes.include?(_1) }
        return may_poll ? answer : Client::PAUSED
      end
      forms.each { @allowed_writes.add(_1) } unless answer.ticket == Client::PAUSED.ticket
      answer
    end

    def add_tickets(headers, answer)
      headers['tidewire-ticket'] = answer.ticket
      headers['tidewire-watch'] = answer.watch if answer.watch
    end

    # Lets Tidewire take a page's ticket back, if it has issued one without knowing these actions.
    def report(actions, route, ticket)
      is_issued = ![Client::NO_TICKET.ticket, Client::PAUSED.ticket].include?(ticket)
      @client.ask(actions, route, page: true, late: ticket) if actions && is_issued
    end

    # The browser names the page itself as the referrer of a refresh.
    def restore_referer(env)
      referer = env['HTTP_TIDEWIRE_REFERER']
      if referer == 'none'
        env.delete('HTTP_REFERER')
      elsif referer
        env['HTTP_REFERER'] = referer
      end
    end

    def limit_encodings(env)
      return unless env['HTTP_ACCEPT_ENCODING'] && env['HTTP_ACCEPT']&.include?('text/html')

      # Ruby can decode neither Brotli nor Zstandard.
      env['HTTP_ACCEPT_ENCODING'] = env['HTTP_ACCEPT_ENCODING'].b.split(',').grep(/gzip|identity/).join(',').strip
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
