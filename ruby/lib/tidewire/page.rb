# frozen_string_literal: true

require 'erb'
require 'zlib'

module Tidewire
  # Page is an HTML document that gets the script and a ticket. It works on bytes, so that any
  # encoding based on ASCII stays valid.
  class Page
    HEAD = /<head(\s[^>]*)?>/i
    HEAD_END = %r{</head>}i
    NONCES = %w[script-src default-src].map { |directive| %r{#{directive}[^;,]*?'nonce-([\w+/=-]+)'} }.freeze

    # Returns the page in a body, or nil if that is a fragment or cannot be decoded.
    def self.read(bytes, headers)
      html = headers['content-encoding'] == 'gzip' ? Zlib.gunzip(bytes).b : bytes
      start = HEAD.match(html)&.end(0)
      finish = start && html.index(HEAD_END, start)
      new([html[0, start], html[start...finish], html[finish..]], headers) if finish
    rescue Zlib::Error
      nil
    end

    # The parts are the bytes before, inside and after the content of the head.
    def initialize(parts, headers)
      @parts = parts
      @headers = headers
    end

    # Returns the body with both tags, compressed if it was.
    def with(ticket, script_path, public_url)
      before, head, after = @parts
      script = %(<script src="#{ERB::Util.html_escape(script_path)}"#{nonce_attribute}></script>)
      meta = %(<meta name="tidewire" content="#{ticket}" data-url="#{ERB::Util.html_escape(public_url)}">)
      html = [before, script.b, head, meta.b, after].join
      @headers['content-encoding'] == 'gzip' ? Zlib.gzip(html) : html
    end

    private

    def nonce_attribute
      policy = [@headers['content-security-policy'], @headers['content-security-policy-report-only']].join(',')
      nonce = NONCES.filter_map { |pattern| policy[pattern, 1] }.first
      %( nonce="#{nonce}") if nonce
    end
  end
end
