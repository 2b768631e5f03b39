// The commands that change the access registry. This header only declares them; access/access_registry.hpp defines them.
#pragma once

#include <cstdint>
#include <variant>

namespace posthorn {

struct begin_passes;
struct claim_kind;
struct claim_kinds;
struct close_vhost;
struct edit_definition;
struct rewrite_records;
struct edit_keys;
struct end_passes;
struct forget_exchange;
struct forget_kinds;
struct forget_vhost;
struct import_definitions;
struct keep_unread;
struct mark_complete_backup;
struct note_data_loss;
struct put_parameter;
struct put_permissions;
struct put_policy;
struct put_release;
struct put_shard_rules;
struct put_topic_permissions;
struct put_user;
struct put_user_limit;
struct put_vhost;
struct put_vhost_limit;
struct remove_permissions;
struct remove_policy;
struct remove_service;
struct remove_topic_permissions;
struct remove_user;
struct select_release;
struct use_builtin;

using access_command =
    std::variant<put_user, remove_user, put_permissions, remove_permissions, put_topic_permissions,
                 remove_topic_permissions, forget_exchange, put_vhost, close_vhost, forget_vhost, put_policy,
                 remove_policy, put_vhost_limit, put_user_limit, put_parameter, import_definitions,
                 keep_unread, begin_passes, end_passes, claim_kind, forget_kinds, claim_kinds,
                 put_shard_rules, edit_keys, put_release, select_release, remove_service, use_builtin,
                 edit_definition, rewrite_records, note_data_loss, mark_complete_backup>;

// A command that succeeds has made, changed or removed something.
enum class access_answer : std::uint8_t { created, changed, removed };

}  // namespace posthorn
