# frozen_string_literal: true

Gem::Specification.new do |spec|
  spec.name = 'tidewire'
  spec.version = '0.1.0'
  spec.summary = "Makes a Rails application's pages and JSON responses live, with Tidewire."
  spec.authors = ['The Tidewire authors']
  spec.license = 'MIT'
  spec.files = Dir['lib/**/*.{rb,js}', base: __dir__]
  spec.required_ruby_version = '>= 3.1'
  spec.metadata['rubygems_mfa_required'] = 'true'

  spec.add_dependency 'activerecord', '>= 6.1'
  spec.add_dependency 'railties', '>= 6.1'
end
