# frozen_string_literal: true

require 'minitest/autorun'
require 'minitest/mock'
require_relative '../lib/tidewire'

# LateActionsTest shows the limits of the memory, which the shared cases cannot reach.
class LateActionsTest < Minitest::Test
  Route = Struct.new(:name)

  def setup
    @memory = Tidewire::LateActions.new
  end

  def test_each_action_ends_five_minutes_after_its_last_time
    at(0) { add('/a', [1, 2], effect: 'mail') }
    at(200) { add('/a', [2]) }

    assert_equal [[1, 2], 'mail'], at(299) { recall('/a') }
    assert_equal [[2], nil], at(301) { recall('/a') }
    assert_equal [[], nil], at(501) { recall('/a') }
  end

  def test_a_route_keeps_its_last_writes_and_its_effect
    add('/a', [], effect: 'job')
    add('/a', 1..21)

    assert_equal [(2..21).to_a, 'job'], recall('/a')
  end

  def test_the_oldest_route_is_forgotten
    501.times { add("/#{_1}", [1]) }

    assert_equal [[[], nil], [[1], nil]], [recall('/0'), recall('/1')]
  end

  private

  def at(seconds, &) = Tidewire.stub(:now, seconds, &)

  def add(route, forms, effect: nil)
    late = Tidewire::Recording.new
    forms.each { late.add_write(_1, %({"sql":"DELETE FROM t#{_1}"})) }
    late.add_effect(effect)
    @memory.add(Route.new(route), late)
  end

  def recall(route)
    recording = Tidewire::Recording.new
    @memory.attach(Route.new(route), recording)
    [recording.writes.keys, recording.effect]
  end
end
