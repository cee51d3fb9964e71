# frozen_string_literal: true

module Tidewire
  # AllowedWrites remembers the forms of the writes that Tidewire has last allowed in pages, for the
  # time of an outage. Threads may share it.
  class AllowedWrites
    MAX_FORMS = 500

    def initialize
      @mutex = Mutex.new
      @forms = {} # The oldest key comes first.
    end

    def add(form)
      @mutex.synchronize do
        @forms.delete(form)
        @forms[form] = true
        @forms.shift if @forms.size > MAX_FORMS
      end
    end

    def include?(form) = @mutex.synchronize { @forms.key?(form) }
  end
end
