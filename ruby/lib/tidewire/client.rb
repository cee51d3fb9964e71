# frozen_string_literal: true

require 'erb'
require 'json'
require 'net/http'

module Tidewire
  # Client gets tickets from Tidewire. Threads may share it, and its calls never raise.
  class Client
    # A page that has written may have a second ticket, with which it only shows its notice.
    Answer = Struct.new(:ticket, :watch)
    # This ticket makes the page ask again after a while.
    NO_TICKET = Answer.new('none').freeze
    # This ticket keeps a page from making any request.
    PAUSED = Answer.new('paused').freeze
    # Only these characters are safe in HTML and in headers.
    TICKET = /\A[\w-]+\z/
    TIMEOUT_SECONDS = 0.25
    PAUSE_SECONDS = 5
    # A thread may spend a quarter of its time on slow answers.
    SLOW_SECONDS = 0.05
    WINDOW_SECONDS = 5
    MAX_WAITED_SECONDS = 1.25
    IDLE_SECONDS = 30
    MAX_ROUTE = 300

    def initialize(url, key)
      @url = URI(url.chomp('/'))
      unless @url.is_a?(URI::HTTP) && @url.host
        raise ArgumentError, "TIDEWIRE_URL is #{url.inspect}, but must be an address such as http://127.0.0.1:8080"
      end

      @key = key
      @paused_until = 0
      # A forked worker must not use its parent's connections, so each process has its own queue.
      @idle = Concurrent::Map.new
    end

    # Returns the answer for a recording. With a page's ticket as `late`, it reports what has followed that.
    def ask(recording, route, page:, late: nil)
      return NO_TICKET if Tidewire.now < @paused_until

      now = Tidewire.now
      deadline = now + TIMEOUT_SECONDS
      request = Net::HTTP::Post.new("#{@url.path}/v1/tickets", ticket_headers(route, page, recording.took_ms(now)))
      request['Tidewire-Acted'] = recording.effect if page
      request['Tidewire-Late'] = late
      request.body = recording.body(deadline)
      answer = answer_in(exchange(request, deadline))
      answered_at = Tidewire.now
      if answered_at - now > SLOW_SECONDS
        count_slow_wait(now, answered_at)
      else
        @logged = nil
      end
      # A late ticket could miss a change. It causes no pause, because the read has not timed out:
      # this thread has only waited for Ruby's global lock.
      answered_at <= deadline ? answer : NO_TICKET
    rescue StandardError => e
      @paused_until = Tidewire.now + PAUSE_SECONDS
      log(e)
      NO_TICKET
    end

    private

    def answer_in(response)
      ticket, watch = JSON.parse(response.body).values_at('ticket', 'watch')
      raise 'the response has no ticket' unless TICKET.match?(ticket)

      Answer.new(ticket, (watch if TICKET.match?(watch)))
    end

    # Adds a slow wait to the sum of this thread, and raises if that is too high. Under a scheduler
    # of fibers, a wait occupies no thread.
    def count_slow_wait(began_at, ended_at)
      return if Fiber.scheduler

      ends_at, sum = Thread.current.thread_variable_get(:tidewire_waits)
      unless ends_at && ended_at < ends_at
        ends_at = began_at + WINDOW_SECONDS
        sum = 0
      end
      sum += ended_at - began_at
      Thread.current.thread_variable_set(:tidewire_waits, [ends_at, sum])
      raise "slow answers have taken a quarter of a thread's time" if sum > MAX_WAITED_SECONDS
    end

    def ticket_headers(route, page, took_ms)
      primary = Recording.primary
      database = primary[:database] if primary[:adapter].to_s.match?(/mysql|trilogy/)
      {
        'Authorization' => "Bearer #{@key}",
        'Content-Type' => 'application/json',
        'Tidewire-Route' => ERB::Util.url_encode(route.name[0, MAX_ROUTE]),
        'Tidewire-Template' => ('1' if route.template?),
        'Tidewire-Took-Ms' => format('%.1f', took_ms),
        'Tidewire-Page' => ('1' if page),
        'Tidewire-Database' => database && ERB::Util.url_encode(database)
      }.compact
    end

    # Returns a successful response, or raises.
    def exchange(request, deadline)
      idle = @idle.compute_if_absent(Process.pid) { Concurrent::Array.new }
      http = idle.pop || connect
      http.read_timeout = http.write_timeout = [deadline - Tidewire.now, 0].max
      response = http.request(request)
      idle.push(http)
      raise "the response has status #{response.code}" unless response.is_a?(Net::HTTPOK)

      response
    end

    # Opens a connection. The nil keeps the key away from a proxy that the environment names.
    def connect
      options = { open_timeout: TIMEOUT_SECONDS, keep_alive_timeout: IDLE_SECONDS, max_retries: 0 }
      Net::HTTP.start(@url.hostname, @url.port, nil, use_ssl: @url.scheme == 'https', **options)
    end

    def log(error)
      return if @logged == error.message

      @logged = error.message
      Rails.logger&.warn("tidewire: cannot use #{@url.host}:#{@url.port}, so pages poll: #{error.message}")
    end
  end
end
