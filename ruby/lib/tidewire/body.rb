# frozen_string_literal: true

module Tidewire
  # Body reads the bodies of Rack's responses.
  module Body
    class << self
      # Reports whether a body is in memory, and so is neither a stream nor a file. The controller
      # knows that better than the body, which other middleware may have wrapped.
      def complete?(env, headers, body)
        return false if headers['content-disposition']&.match?(/\Aattachment/i)
        return false if headers['content-type']&.start_with?('text/event-stream')

        controller = env['action_controller.instance']
        controller ? controller.response_body.is_a?(Array) : body.respond_to?(:to_ary) && !body.respond_to?(:to_path)
      end

      # Returns a response's page or nil, and the body to send on.
      def read(env, status, headers, body)
        is_html = status == 200 && headers['content-type']&.match?(%r{\Atext/html}i)
        return [nil, body] unless is_html && complete?(env, headers, body)

        bytes = bytes_of(body)
        [Page.read(bytes, headers), replace(body, bytes)]
      end

      # Returns a body with other bytes. The original is closed with it, so that its callbacks still
      # follow the response.
      def replace(body, bytes) = Rack::BodyProxy.new([bytes]) { body.try(:close) }

      private

      def bytes_of(body)
        bytes = String.new
        body.each { |part| bytes << part.b }
        is_read = true
        bytes
      ensure
        body.try(:close) unless is_read
      end
    end
  end
end
