AllCops:
  TargetRubyVersion: 3.1
  NewCops: enable
  SuggestExtensions: false

# Size is a matter for review, as in the other languages.
Metrics:
  Enabled: false
