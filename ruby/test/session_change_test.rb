# frozen_string_literal: true

require 'minitest/autorun'
require_relative '../lib/tidewire/session_change'

# SessionChangeTest has the edges of the rules. The shared cases have the ordinary ones.
class SessionChangeTest < Minitest::Test
  OLD = 'first-token-0123456789'
  NEW = 'second-token-0123456789'
  NOW = Time.now.to_i
  LARGE = (0..10_001).to_a.freeze

  # A row has the session before and after, the body, and which of these hold: a request for JSON
  # saves, a load has a secret, a refresh has a secret, and a refresh saves.
  {
    'nothing' => [{ a: 'x' }, { 'a' => :x }, 'x', []],
    'times' => [{ a: NOW, b: NOW * 1000, c: Time.now }, { a: NOW + 1.5, b: (NOW + 1) * 1000, c: Time.now + 1 }, '', []],
    'a count' => [{ a: 1 }, { a: 2 }, '2', %i[json]],
    'an empty list' => [{}, { a: [] }, '', %i[json]],
    'a text that is set to nil' => [{ a: 'k1' }, { a: nil }, 'k1', %i[json load refresh]],
    'a text in a list' => [{ a: %w[k1 k1 k2] }, { a: %w[k1 k1] }, 'k2', %i[json load refresh]],
    'a text of only escaped characters' => [{ a: '<>' }, {}, '<>', %i[json]],
    'a text of which a part is missing' => [{ a: 'k1&k2' }, {}, 'k1', %i[json]],
    'bytes' => [{ "\xFF" => "k\xFE" }, {}, "k\xFE", %i[json load refresh]],
    'a removed CSRF token' => [{ XSRF: { a: 'k1' } }, {}, 'k1', %i[json]],
    'a new CSRF token' => [{}, { _token: NEW }, NEW, %i[json saves]],
    'five characters' => [{}, { a: 'ééééé' }, 'ééééé', %i[json]],
    'six characters' => [{}, { a: 'éééééé' }, 'éééééé', %i[json refresh]],
    'a copied text' => [{ a: OLD }, { a: OLD, b: OLD }, OLD, %i[json]],
    'a part of the target' => [{}, { a: 'c++ café', b: 'due today' }, 'c++ café due today', %i[json]],
    'a rotated token' => [{ a: OLD }, { a: NEW }, '', %i[json saves]],
    'a short token' => [{ a: OLD }, { a: NEW[0, 19] }, '', %i[json]],
    'a first token' => [{}, { a: NEW }, '', %i[json]],
    'a token in place of an address' => [{ a: 'https://example.com' }, { a: NEW }, '', %i[json]],
    'a large session' => [{ a: LARGE, b: 'k1' }, { a: LARGE }, 'k1', %i[json]],
    'a cycle' => [{}, {}.tap { _1[:a] = _1 }, '', %i[json]]
  }.each do |name, (before, after, body, want)|
    define_method("test_#{name}") do
      snapshots = [before, after].map { Tidewire::SessionChange.snapshot(_1) }
      load, refresh = [false, true].map do |is_refresh|
        Tidewire::SessionChange.new(*snapshots, target: '/c++%20caf%C3%A9?q=due+today&%', refresh: is_refresh)
      end
      got = { json: load.any?, load: load.secret?(body.b), refresh: refresh.secret?(body.b),
              saves: refresh.saved_by_refresh?(body.b) }

      assert_equal want, got.select { |_, holds| holds }.keys
    end
  end
end
