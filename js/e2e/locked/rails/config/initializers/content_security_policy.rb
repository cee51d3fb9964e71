# frozen_string_literal: true

# A script runs only with the nonce. Turbo needs one that stays the same during a session.
Rails.application.config.content_security_policy do |policy|
  policy.script_src :strict_dynamic
  policy.connect_src :self
end
Rails.application.config.content_security_policy_nonce_directives = %w[script-src]
Rails.application.config.content_security_policy_nonce_generator = lambda do |request|
  request.session[:nonce] ||= SecureRandom.base64(16)
end
