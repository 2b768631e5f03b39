# Users, permissions, limits, policies, and RabbitMQ's definitions file. As pure as mailbox/: no I/O, no clock, no threads, no CAF.
re2_dep = dependency('re2', include_type: 'system')

access_settings = {'include_directories': root_inc, 'dependencies': [mailbox_dep, re2_dep]}
access = static_library('access',
  'access_registry.cpp', 'identity.cpp', 'limits.cpp', 'password.cpp', 'pattern.cpp', 'permissions.cpp', 'policy.cpp',
  'policy_index.cpp', 'quota.cpp', 'session_token.cpp', 'service_rights.cpp', 'shard_rule.cpp', 'user.cpp', 'user_accounts.cpp',
  'service_schemas.cpp', 'call_token.cpp', 'output_rule.cpp',
  override_options: hot_code, cpp_pch: small_pch['json'], kwargs: access_settings)
access_cold = static_library('access_cold',
  'access_registry_kinds.cpp', 'access_registry_records.cpp', 'group_record.cpp', 'json_term.cpp', 'policy_json.cpp',
  'policy_key.cpp', 'promotion.cpp', 'recovery_record.cpp', 'replica_count.cpp', 'scram_verifier.cpp', 'split_plan.cpp',
  'topology_rules.cpp', 'definitions/definitions.cpp', 'definitions/definitions_entry.cpp',
  'definitions/topology_definitions.cpp', 'definitions/unread_definitions.cpp', 'links/federation_policy.cpp',
  'links/link_definitions.cpp', 'links/link_parameters.cpp', 'links/link_passwords.cpp', 'links/link_uri.cpp', 'links/parameter_reader.cpp',
  'links/vhost_links.cpp', 'definitions/unlimited_queues.cpp',
  'access_registry_builtins.cpp', 'access_registry_secrets.cpp', 'access_registry_services.cpp', 'service_json.cpp', 'service_manifest.cpp',
  override_options: cold_code, cpp_pch: small_pch['json'], kwargs: access_settings)
access_dep = declare_dependency(link_with: [access, access_cold], include_directories: root_inc, dependencies: [mailbox_dep, re2_dep])
