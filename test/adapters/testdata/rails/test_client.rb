# frozen_string_literal: true

# This prints a page, which it requests as an integration test does.
ENV['RAILS_ENV'] = 'test'
require_relative 'application'

session = ActionDispatch::Integration::Session.new(Fixture)
session.get('/page/plain?v=1')
puts session.response.body
