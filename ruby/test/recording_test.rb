# frozen_string_literal: true

require 'active_record'
require 'minitest/autorun'
require_relative '../lib/tidewire'

# A worker opens its connection during its first request, which reads before it belongs to a pool.
class RecordingTest < Minitest::Test
  def test_the_first_request_of_a_connection_has_only_its_own_statements
    ActiveRecord::Base.configurations = { Rails.env => { 'adapter' => 'sqlite3', 'database' => ':memory:' } }
    ActiveRecord::Base.establish_connection(Rails.env.to_sym)
    recording = Tidewire::Recording.new
    ActiveSupport::Notifications.subscribed(->(*, payload) { recording.add(payload) }, 'sql.active_record') do
      ActiveRecord::Base.connection.select_all('SELECT 1')
    end
    assert_equal [{ 'sql' => 'SELECT 1', 'params' => [] }], JSON.parse(recording.body(Tidewire.now))['statements']
  end
end
