# frozen_string_literal: true

class Task < ActiveRecord::Base; end
class Member < ActiveRecord::Base; end

# Reminder is a job that does nothing.
class Reminder < ActiveJob::Base
  def perform; end
end

# Notices sends mail to the sink for tests.
class Notices < ActionMailer::Base
  def welcome = mail(from: 'a@example.com', to: 'b@example.com', body: 'Welcome')
end

# Elsewhere is the base of the models in a second database.
class Elsewhere < ActiveRecord::Base
  self.abstract_class = true
  establish_connection adapter: 'sqlite3', database: Rails.root.join('other.sqlite3').to_s
  connection_pool.with_connection do |connection|
    %i[tasks solid_cache_entries solid_queue_jobs].each { |table| connection.create_table(table) }
  end
end

class OtherTask < Elsewhere
  self.table_name = 'tasks'
end

# Replica reaches the primary database by another address.
class Replica < ActiveRecord::Base
  self.table_name = 'tasks'
  establish_connection ActiveRecord::Base.connection_db_config.configuration_hash.merge(host: 'localhost')
end

# The models below have the names of those in gems that Debian lacks.
module SolidCache
  class Entry < Elsewhere
    self.table_name = 'solid_cache_entries'
  end
end

module SolidQueue
  class Job < Elsewhere
    self.table_name = 'solid_queue_jobs'
  end
end

module ActiveRecord
  module SessionStore
    class Session < ActiveRecord::Base
      self.table_name = 'visits'
    end
  end
end
