# frozen_string_literal: true

class Task < ActiveRecord::Base
end
