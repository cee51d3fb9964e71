# frozen_string_literal: true

module Tidewire
  # AllowedWrites remembers the writes that Tidewire has last allowed in pages, for the time of an
  # outage. It compares their forms, which are their SQL without literals. Threads may share it.
  class AllowedWrites
    MAX_FORMS = 500
    LITERAL = /'[^']*+'|\b\d++\b/

    def initialize
      @mutex = Mutex.new
      @hashes = {} # The oldest key comes first.
    end

    def add(sql)
      key = hash_of(sql)
      @mutex.synchronize do
        @hashes.delete(key)
        @hashes[key] = true
        @hashes.shift if @hashes.size > MAX_FORMS
      end
    end

    def include?(sql)
      key = hash_of(sql)
      @mutex.synchronize { @hashes.key?(key) }
    end

    private

    def hash_of(sql) = sql.gsub(LITERAL, '').hash
  end
end
