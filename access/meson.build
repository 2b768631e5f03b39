# Users, permissions, limits, policies, and RabbitMQ's definitions file. As pure as mailbox/: no I/O, no clock, no threads, no CAF.
re2_dep = dependency('re2', include_type: 'system')

access = static_library('access',
  'access_registry.cpp', 'access_registry_records.cpp', 'session_token.cpp', 'group_record.cpp', 'json_term.cpp', 'limits.cpp',
  'password.cpp', 'pattern.cpp', 'permissions.cpp', 'policy.cpp', 'policy_index.cpp', 'policy_json.cpp', 'policy_key.cpp',
  'promotion.cpp', 'quota.cpp', 'recovery_record.cpp', 'replica_count.cpp', 'topology_rules.cpp', 'user.cpp', 'user_accounts.cpp',
  'access_registry_kinds.cpp', 'shard_rule.cpp', 'split_plan.cpp', 'identity.cpp',
  'definitions/definitions.cpp', 'definitions/definitions_entry.cpp', 'definitions/topology_definitions.cpp',
  'definitions/unread_definitions.cpp',
  'links/federation_policy.cpp', 'links/link_definitions.cpp', 'links/link_parameters.cpp', 'links/link_uri.cpp',
  'links/parameter_reader.cpp', 'links/vhost_links.cpp', 'scram_verifier.cpp',
  include_directories: root_inc, dependencies: [mailbox_dep, re2_dep], cpp_pch: json_pch)
access_dep = declare_dependency(link_with: access, include_directories: root_inc, dependencies: [mailbox_dep, re2_dep])
