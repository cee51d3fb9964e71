# frozen_string_literal: true

require_relative 'application'

map(ENV['FIXTURE_ROOT'].presence || '/') { run Fixture }
