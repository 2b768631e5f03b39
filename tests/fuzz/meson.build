# One libFuzzer program per <name>_fuzz.cpp; its corpus is corpus/<name>/. The stage `fuzz` runs each.
#
# This build enters no folder above mailbox/ but the codecs. A library below contains only those sources of a higher
# layer that its fuzzers need, so that the build stays cheap.
fuzz_root = meson.project_source_root()
fuzz_capnp = generator(capnp, output: ['@PLAINNAME@.c++', '@PLAINNAME@.h'],
  arguments: ['compile', '-oc++:@BUILD_DIR@', '--src-prefix=@SOURCE_DIR@', '@INPUT@'])

fuzz_libraries = {
  'links': {
    'schemas': ['cluster/links/link.capnp'],
    'sources': ['cluster/links/handshake_message.cpp', 'cluster/links/lane.cpp'],
  },
  'access': {
    'sources': ['access/definitions/definitions.cpp', 'access/definitions/definitions_entry.cpp',
      'access/definitions/topology_definitions.cpp', 'access/definitions/unread_definitions.cpp', 'access/json_term.cpp',
      'access/limits.cpp', 'access/password.cpp', 'access/pattern.cpp', 'access/permissions.cpp', 'access/policy.cpp',
      'access/policy_index.cpp', 'access/policy_json.cpp', 'access/policy_key.cpp', 'access/promotion.cpp',
      'access/links/link_parameters.cpp', 'access/links/link_passwords.cpp', 'access/links/link_uri.cpp', 'access/links/parameter_reader.cpp',
      'access/service_json.cpp', 'access/service_manifest.cpp', 'access/service_schemas.cpp', 'access/shard_rule.cpp',
      'access/replica_count.cpp', 'access/user.cpp', 'access/scram_verifier.cpp', 'access/identity.cpp', 'access/user_accounts.cpp',
      'access/output_rule.cpp',
      'management/views/json_schema.cpp'],
    'packages': ['re2'],
  },
  'oauth': {
    'sources': ['broker/auth/access_token.cpp', 'broker/auth/oauth_provider.cpp', 'broker/auth/signing_key.cpp',
      'broker/auth/token_scopes.cpp', 'net/connector.cpp', 'net/http_client.cpp', 'net/network.cpp', 'net/tls_client.cpp'],
    'libraries': ['access'],
    'packages': ['cjose', 'openssl'],
  },
  'persist': {
    'schemas': ['persist/group_change.capnp', 'persist/schema.capnp'],
    'sources': ['persist/lmdb/crash_record.cpp', 'persist/lmdb/damage_guard.cpp', 'persist/lmdb/damage_remedy.cpp',
      'persist/lmdb/environment.cpp', 'persist/lmdb/fatal_signals.cpp', 'persist/lmdb/file_system.cpp',
      'persist/lmdb/lock_file.cpp', 'persist/lmdb/page_layout.cpp', 'persist/lmdb/pages_ahead.cpp', 'persist/lmdb/record.cpp',
      'persist/lmdb/store_room.cpp', 'persist/lmdb/transaction.cpp',
      'persist/replicas/decoded_change.cpp', 'persist/store/backup_gate.cpp', 'persist/store/commit_log.cpp',
      'persist/store/store_copy.cpp', 'persist/tables/actor_records.cpp', 'persist/tables/trash_table.cpp',
      'persist/tables/definitions.cpp', 'persist/tables/message_record.cpp', 'persist/tables/shared_bodies.cpp',
      'persist/tools/archive.cpp', 'persist/tools/segment_backup.cpp', 'persist/segments/segment_files.cpp',
      'persist/segments/segment_record.cpp', 'broker/monitoring/history_format.cpp'],
    'packages': ['lmdb'],
  },
  'consensus': {
    'schemas': ['cluster/consensus/consensus.capnp', 'cluster/calls/calls.capnp'],
    'sources': ['cluster/consensus/cluster_directory.cpp', 'cluster/consensus/flat_log.cpp', 'cluster/consensus/group_wire.cpp',
      'cluster/consensus/log_block.cpp', 'cluster/consensus/log_folder.cpp', 'cluster/consensus/peer_message.cpp',
      'cluster/groups/group_frames.cpp', 'cluster/calls/call_frame.cpp'],
    'libraries': ['persist'],
  },
  'metadata': {
    'schemas': ['cluster/schema/shared_schema.capnp'],
    'sources': ['access/access_registry.cpp', 'access/access_registry_kinds.cpp', 'access/access_registry_records.cpp',
      'access/group_record.cpp', 'access/links/federation_policy.cpp', 'access/links/link_definitions.cpp',
      'access/links/vhost_links.cpp', 'access/quota.cpp', 'access/recovery_record.cpp', 'access/session_token.cpp', 'access/call_token.cpp',
      'access/access_registry_builtins.cpp', 'access/access_registry_services.cpp', 'access/split_plan.cpp', 'access/topology_rules.cpp',
      'cluster/schema/schema.cpp', 'cluster/schema/schema_codec.cpp', 'cluster/schema/schema_groups.cpp',
      'cluster/schema/schema_members.cpp', 'cluster/schema/schema_recovery.cpp', 'cluster/schema/schema_shards.cpp',
      'cluster/schema/schema_succession.cpp', 'cluster/schema/schema_topics.cpp', 'cluster/schema/topology_difference.cpp'],
    'libraries': ['access'],
  },
  'http': {'sources': ['net/http/connection_table.cpp', 'net/http/message.cpp', 'net/http/session.cpp', 'net/http/session_events.cpp',
      'net/http/authorization.cpp', 'net/http/cross_origin.cpp', 'net/http/foreign_page.cpp', 'net/http/websocket_upgrade.cpp',
      'net/http/forwarding.cpp', 'net/network.cpp', 'net/tls.cpp'],
    'packages': ['openssl']},
  'shovel': {
    'sources': ['access/links/link_uri.cpp', 'gateway/links/declarations.cpp', 'gateway/links/link_client.cpp',
      'gateway/links/link_headers.cpp', 'gateway/links/link_session.cpp', 'gateway/links/link_spec.cpp',
      'gateway/links/parcel_transfer.cpp', 'gateway/links/plain_transfer.cpp', 'gateway/links/position_client.cpp',
      'gateway/links/amqp10_converter.cpp', 'gateway/links/amqp10_end.cpp'],
    'codecs': [amqp10_codec_dep],
  },
  'form': {'sources': ['management/api/core/cookies.cpp', 'net/http/authorization.cpp', 'net/http/form.cpp', 'net/network.cpp']},
  'ldap': {
    'sources': ['access/pattern.cpp', 'broker/auth/ldap_rules.cpp', 'node/config/config_term.cpp', 'node/config/rabbitmq_ldap_queries.cpp'],
    'packages': ['ldap', 're2'],
  },
  'settings': {
    'sources': ['node/config/endpoint_setting.cpp', 'node/config/login_setting.cpp',
      'node/config/rabbitmq_config.cpp', 'node/config/rabbitmq_formation.cpp', 'node/config/rabbitmq_logins.cpp',
      'node/config/setting_faults.cpp', 'node/config/setting_table.cpp', 'node/config/setting_value.cpp', 'node/config/process_setting.cpp',
      'node/config/settings.cpp', 'node/config/settings_file.cpp', 'node/config/settings_given.cpp', 'net/network.cpp',
      'node/config/added_settings.cpp', 'cli/support/allow_lists.cpp'],
    'libraries': ['ldap'],
    'packages': ['tomlplusplus'],
  },
  'worker': {'sources': ['durable/workers/protocol/frame.cpp', 'durable/workers/dispatcher/hub_message.cpp', 'durable/workers/protocol/item.cpp',
    'durable/encoding/message_tree.cpp', 'durable/kinds/call_options.cpp', 'durable/workers/worker_side/run_entries.cpp',
    'durable/workers/node_side/run_items.cpp', 'durable/workers/protocol/run_fields.cpp', 'durable/workflows/step.cpp']},
  'request': {'sources': ['broker/interfaces/requests.cpp', 'durable/encoding/direct_json.cpp', 'durable/workflows/step_id.cpp'],
    'packages': ['capnp-json']},
  'export': {'sources': ['durable/workflows/export_format.cpp']},
  'line': {'sources': ['durable/state/actor_line.cpp', 'durable/state/list_entry.cpp'], 'libraries': ['access']},
  'search': {'sources': ['durable/controls/core/control_call.cpp', 'durable/controls/search/run_query.cpp'], 'libraries': ['access']},
  'stubs': {'sources': ['cli/types/python_stubs.cpp', 'cli/types/stub_model.cpp', 'cli/types/stub_text.cpp',
    'cli/types/typescript_stubs.cpp']},
  'commit': {'sources': ['broker/transactions/commit_messages.cpp']},
  'page': {'sources': ['persist/lmdb/page_layout.cpp']},
  'proxy': {'sources': ['net/network.cpp', 'net/proxy_protocol.cpp']},
  'websocket': {'sources': ['net/http/forwarding.cpp', 'net/http/websocket_upgrade.cpp', 'net/network.cpp', 'net/websocket.cpp'],
    'packages': ['openssl']},
}
# A fuzzer that is not listed here needs only mailbox/ and the AMQP codec.
fuzz_library_of = {'archive_fuzz': 'persist', 'cluster_frame_fuzz': 'consensus', 'definitions_fuzz': 'access',
  'run_export_fuzz': 'export', 'form_fuzz': 'form', 'http_fuzz': 'http', 'link_fuzz': 'links', 'page_fuzz': 'page', 'proxy_fuzz': 'proxy',
  'mqtt_fuzz': 'mqtt', 'mqtt_session_fuzz': 'mqtt', 'shovel_fuzz': 'shovel', 'sasl_fuzz': 'kafka_codec',
  'kafka_request_fuzz': 'kafka_codec', 'zmtp_fuzz': 'zmtp', 'ldap_fuzz': 'ldap', 'settings_fuzz': 'settings',
  'amqp10_address_fuzz': 'amqp10', 'amqp10_flow_fuzz': 'amqp10', 'stubs_fuzz': 'stubs', 'parcel_fuzz': 'commit',
  'actor_line_fuzz': 'line', 'call_token_fuzz': 'metadata',
  'amqp10_frame_fuzz': 'amqp10', 'amqp10_message_fuzz': 'amqp10',
  'manifest_fuzz': 'metadata', 'metadata_fuzz': 'metadata', 'raft_log_fuzz': 'consensus',
  'worker_frame_fuzz': 'worker', 'worker_relay_fuzz': 'worker', 'run_query_fuzz': 'search', 'actor_request_fuzz': 'request',
  'step_id_fuzz': 'request', 'stomp_fuzz': 'stomp', 'token_fuzz': 'oauth', 'store_record_fuzz': 'persist', 'websocket_fuzz': 'websocket'}

fuzz_deps = {'amqp10': amqp10_codec_dep, 'mqtt': mqtt_codec_dep, 'stomp': stomp_codec_dep, 'zmtp': zmtp_codec_dep, 'kafka_codec': kafka_codec_dep}
foreach name, parts : fuzz_libraries
  sources = []
  foreach path : parts['sources']
    sources += files(fuzz_root / path)
  endforeach
  foreach path : parts.get('schemas', [])
    sources += fuzz_capnp.process(fuzz_root / path, preserve_path_from: fuzz_root)
  endforeach
  deps = [mailbox_dep, xxhash_dep, threads_dep] + parts.get('codecs', [])
  foreach earlier : parts.get('libraries', [])
    deps += fuzz_deps[earlier]
  endforeach
  foreach package : parts.get('packages', [])
    deps += dependency(package, include_type: 'system')
  endforeach
  # The normal build checks these sources for warnings.
  built = static_library('fuzzed_' + name, sources, dependencies: deps, override_options: warnings_off)
  fuzz_deps += {name: declare_dependency(link_with: built, dependencies: deps)}
endforeach

fuzz_sources = run_command('sh', '-c', 'cd "$1" && ls | grep "_fuzz\\.cpp$"', 'sh',
  meson.current_source_dir(), check: true).stdout().strip()
foreach source : fuzz_sources.split('\n')
  name = fs.stem(source)
  executable(name, source,
    dependencies: [fuzz_deps.get(fuzz_library_of.get(name, ''), []), amqp091_codec_dep],
    link_args: '-fsanitize=fuzzer')
endforeach
