# frozen_string_literal: true

require 'erb'
require 'stringio'
require 'strscan'
require 'zlib'

module Tidewire
  # Page is an HTML document that gets the script and a ticket. It works on bytes, so that any
  # encoding based on ASCII stays valid.
  class Page
    MAX_BYTES = 16 << 20
    MAX_STRAY_TAGS = 10
    BEGINNING = /\A(?:\xEF\xBB\xBF)?\s*+</n
    # These are the steps of the specification's expression for tags. As a whole, it would keep state
    # for backtracking that grows with an unclosed tag.
    TAG_START = %r{<(!--|script\b|textarea\b|[!a-z][^\s/>]*+)}i
    TAG_END_OR_QUOTE = />|=\s*+(["'])/
    TEXT_ENDS = { '!--' => /-->|\z/, 'script' => %r{</script|\z}i, 'textarea' => %r{</textarea|\z}i }.freeze
    QUOTES = { '"' => /"/, "'" => /'/ }.freeze
    POLICIES = %w[content-security-policy content-security-policy-report-only].freeze
    NONCES = %w[script-src-elem script-src default-src].map do |directive|
      %r{(?:^|[;,])\s*#{directive}\s[^;,\n]*?'nonce-([\w+/=-]+)'}i
    end.freeze

    class << self
      # Returns the page in a body, or nil if that is a fragment, is too large or cannot be decoded.
      def read(bytes, headers)
        html = decode(bytes, headers['content-encoding'])
        offset = script_offset(html) if html && html.bytesize <= MAX_BYTES && BEGINNING.match?(html)
        new(html, offset, headers) if offset
      end

      private

      def decode(bytes, encoding)
        case encoding
        when nil, 'identity' then bytes
        when 'gzip' then Zlib::GzipReader.wrap(StringIO.new(bytes)) { |reader| reader.read(MAX_BYTES + 1) }
        end
      rescue Zlib::Error
        nil
      end

      # Returns the end of the first run of the tags !doctype, html and head, or nil if there is none.
      # In "<br><!doctype html><html><title>", that is after <html>, and <br> is a stray tag.
      def script_offset(html)
        scanner = StringScanner.new(html)
        offset = nil
        strays = 0
        while scanner.skip_until(TAG_START)
          name = scanner[1].downcase
          is_of_run = %w[!doctype html head].include?(name)
          unless is_of_run || name == '!--'
            strays += 1
            break if offset || strays > MAX_STRAY_TAGS
          end
          TEXT_ENDS.key?(name) ? scanner.skip_until(TEXT_ENDS[name]) : skip_attributes(scanner)
          offset = scanner.pos if is_of_run
          break if name == 'head'
        end
        offset
      end

      def skip_attributes(scanner)
        while scanner.skip_until(TAG_END_OR_QUOTE)
          return unless scanner[1]

          scanner.skip_until(QUOTES[scanner[1]])
        end
        scanner.terminate
      end
    end

    # This has the document's bytes, without compression.
    attr_reader :html

    # The script's tag goes in at the offset.
    def initialize(html, offset, headers)
      @html = html
      @offset = offset
      @headers = headers
    end

    # Returns the body with both tags, compressed if it was.
    def with(answer, script_path, public_url)
      # The root may come from a proxy's header. After "//" or "/\", it would name a host.
      source = script_path.b.gsub(%r{[^\w/.%~-]}) { ERB::Util.url_encode(_1) }.sub(%r{\A/*}, '/')
      url = ERB::Util.html_escape(public_url).to_str.gsub(/[^[:ascii:]]/) { "&##{_1.ord};" }
      script = %(<script src="#{source}"#{nonce_attribute}></script>)
      watch = %( data-watch="#{answer.watch}") if answer.watch
      meta = %(<meta name="tidewire" content="#{answer.ticket}" data-url="#{url}"#{watch}>)
      html = [@html.byteslice(0, @offset), script.b, @html.byteslice(@offset..), meta.b].join
      @headers['content-encoding'] == 'gzip' ? Zlib.gzip(html) : html
    end

    private

    def nonce_attribute
      policies = POLICIES.filter_map { |name| @headers[name] && Array(@headers[name]).join(',').b }
      nonce = policies.product(NONCES).filter_map { |policy, pattern| policy[pattern, 1] }.first
      %( nonce="#{nonce}") if nonce
    end
  end
end
