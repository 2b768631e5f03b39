# Who may do what, and which rules queues have: users, permissions, limits, policies, and RabbitMQ's file
# of definitions. As pure as mailbox: no I/O, no clock, no threads, no CAF. It is a folder of its own because
# it alone needs libsodium and RE2; mailbox, and what is built from it alone, does without them.
sodium_dep = dependency('libsodium', include_type: 'system')
re2_dep = dependency('re2', include_type: 'system')

access = static_library('access',
  'browser_pass.cpp', 'definitions.cpp', 'definitions_entry.cpp', 'access_registry.cpp', 'access_registry_records.cpp', 'group_record.cpp', 'promotion.cpp', 'recovery_record.cpp', 'json.cpp', 'json_term.cpp', 'json_text.cpp', 'json_writing.cpp',
  'limits.cpp', 'password.cpp', 'quota.cpp',
  'pattern.cpp', 'permissions.cpp', 'policy.cpp', 'policy_json.cpp', 'policy_key.cpp', 'replica_count.cpp', 'topology_definitions.cpp', 'topology_rules.cpp', 'unread_definitions.cpp', 'user.cpp', 'user_accounts.cpp',
  'policy_index.cpp',
  include_directories: root_inc, dependencies: [mailbox_dep, boost_dep, sodium_dep, re2_dep],
  cpp_pch: json_pch)
access_dep = declare_dependency(link_with: access, include_directories: root_inc,
  dependencies: [mailbox_dep, boost_dep, sodium_dep, re2_dep])
