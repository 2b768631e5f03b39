// The access registry of a node: its users and virtual hosts, with their permissions, limits and policies.
//
// A plain value that is cheap to copy. Its owner (broker/interfaces/catalog_port.hpp) applies commands to a copy, makes the
// records that they touched durable, and publishes the copy as the new snapshot; if they cannot be made
// durable, it drops the copy, and nothing has happened.
//
//   record             holds                                               named
//   of a user          the user, and its permissions in all virtual hosts  "u" and the user's name
//   of a virtual host  its description, limits, policies and parameters    "v" and its name
//   of the node        global parameters, the book of browsers' passes, and what was kept unread   "g"
//   of a journal group its founders and kinds (access/group_record.hpp)    "j" and its id
//   of a service       its releases (access/service_json.hpp)              "s" and its name
//   of a deleted kind  its last manifest, because its actors stay          "d" and its name
//   of a built-in kind its revision (access/builtin_definitions.hpp)       "b" and its name
//   of its actor       the definition of a schedule or a call limit        "b" and its name
//
// The text of the first three is RabbitMQ's file of definitions (access/definitions/definitions.hpp), reduced to what it holds.
//
// Errors    `refused`: wrong, and why; `unreachable`: there is no such user, virtual host, …; `overloaded`: a
//           virtual host of that name is just being deleted.
// Threads   a copy may be read by any number of threads.
#pragma once

#include "access/access_command.hpp"
#include "access/definitions/definitions.hpp"
#include "access/definitions/unread_definitions.hpp"
#include "access/policy.hpp"
#include "access/service_manifest.hpp"
#include "access/session_token.hpp"
#include "access/shard_rule.hpp"
#include "access/user_accounts.hpp"
#include "base/persistent_map.hpp"
#include "base/wrapped_key.hpp"
#include "mailbox/message/ids.hpp"

#include <boost/json/array.hpp>
#include <boost/json/value.hpp>

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

namespace posthorn {

// --- commands ----------------------------------------------------------------------------------------------

struct put_user {
  enum class when : std::uint8_t { always, if_new, if_present };

  std::string name;
  std::optional<password_hash> password;         // nothing: as it was; of a new user: none
  std::optional<std::vector<std::string>> tags;  // nothing: as they were
  when condition = when::always;
};
struct remove_user {
  std::string name;
};
struct put_permissions {
  std::string user, vhost;
  resource_permissions given;
};
struct remove_permissions {
  std::string user, vhost;
};
struct put_topic_permissions {
  std::string user, vhost, exchange;
  topic_permissions given;
};
struct remove_topic_permissions {
  std::string user, vhost;
  std::optional<std::string> exchange;  // nothing: those of all
};
// It was deleted: nobody's topic permissions for it are left, so that one of the same name begins without.
struct forget_exchange {
  std::string vhost, name;
};
struct put_vhost {
  std::string name;
  std::optional<std::string> description;
  std::optional<std::vector<std::string>> tags;
  std::optional<std::string> default_queue_type;
  bool if_new = false;
  std::optional<bool> is_protected{};  // from being deleted; nothing: as it was
};
// From here on nobody gets in, and nobody has permissions there; it is there until `forget_vhost`.
struct close_vhost {
  std::string name;
};
struct forget_vhost {
  std::string name;
};
struct put_policy {
  policy_kind kind = policy_kind::ordinary;
  std::string vhost;
  policy value;
};
struct remove_policy {
  policy_kind kind = policy_kind::ordinary;
  std::string vhost, name;
};
struct put_vhost_limit {
  std::string vhost, name;            // "max-connections", "max-queues"
  std::optional<std::int64_t> value;  // nothing: no limit
};
struct put_user_limit {
  std::string user, name;             // "max-connections", "max-channels"
  std::optional<std::int64_t> value;  // nothing: no limit
};
// Who sets a shovel or a federation upstream, and when (access/links/vhost_links.hpp).
struct link_author {
  std::string user{};        // Empty for the node's operator, who has no login.
  std::uint64_t random = 0;  // A new number for each command.
  std::int64_t now = 0;      // milliseconds since 1970
};
// A parameter that means nothing here is kept for others who know it.
struct put_parameter {
  std::optional<std::string> vhost;  // nothing: it is one of the node, and has no component
  std::string component, name;
  std::optional<boost::json::value> value;  // nothing: it goes
  std::optional<link_author> author{};      // Without one, the parameter of a link is inactive.
};
// The cluster has this name, if the node has such a parameter.
inline constexpr std::string_view cluster_name_parameter = "cluster_name";
// The node at which a service is registered. The catalog's actor fills it in.
struct service_host {
  std::optional<node_number> home{};  // nullopt on a standalone node
  // Returns true if the node's program has the kind, or its store has actors of it.
  std::function<bool(const std::string& kind)> has_kind{};
  std::int64_t date = 0;
  // Returns what to store for a schedule or a call limit in a definitions file. `present` may be null.
  result<boost::json::object> (*check_definition)(std::string_view kind, std::string_view name,
                                                  const boost::json::object& given,
                                                  const boost::json::object* present) = nullptr;
};
// Puts a built-in kind into use, with its shard, and raises its revision to at least `revision_min`.
struct use_builtin {
  std::string kind;
  std::int64_t revision_min = 1;
  service_host host{};
};
// Creates, changes or deletes the definition of an actor of a built-in kind.
struct edit_definition {
  using outcome = result<std::optional<boost::json::object>>;  // nullopt deletes it

  std::string kind, name;
  std::function<outcome(const boost::json::object* present)> edit;  // gets null if there is none yet
  service_host host{};
};
// Stores a new release with the shards of its kinds, and makes it the current one. A known release changes nothing.
struct put_release {
  std::shared_ptr<const service_manifest> manifest{};  // from `parse_manifest`
  std::int64_t date = 0;
  std::set<std::string> in_use{};  // these releases are kept, however old they are
  service_host host{};
};
// With `fall_back_from`, nothing changes unless that release is still the current one.
struct select_release {
  std::string service, release, fall_back_from{};
  bool is_redeploy = false;  // The change is intended, so it is not recorded as a fallback.
};
// Its kinds become *deleted kinds*: they take no new messages, and keep their actors and shards.
struct remove_service {
  std::string name;
};
// Takes users, virtual hosts, permissions, limits and policies. Passwords are hashed by then. All entries that can be taken
// are taken together.
struct import_definitions {
  std::shared_ptr<const definitions> what;
  // The entries that were left out, with the reasons, are added to it before the command is answered; may be null.
  std::shared_ptr<import_report> report{};
  // True: the file has nothing else, and is refused if none of it can be taken.
  bool is_alone = false;
  link_author author{};
  service_host host{};
};
// Keeps parts of files of definitions that mean nothing here, so that exports give them back
// (access/definitions/unread_definitions.hpp).
struct keep_unread {
  boost::json::object what;
};
// The node gives passes to browsers from now on, sealed with this key; if it has one already, that one stays.
struct begin_passes {
  std::string key;
  bool replaces = false;  // It takes the place of a key, if there is one. Only a standalone node sets this.
};
// Signs a user out everywhere, or in one browser.
struct end_passes {
  std::string user;
  std::optional<std::int64_t> signed_in_at{};  // Only the pass that was given at this time ends.
  std::int64_t now = 0;                        // Milliseconds since 1970; needed with `signed_in_at`.
};
// The durable actors of this kind live on this node of the cluster, unless the kind has a home already.
struct claim_kind {
  std::string kind;
  node_number home{};
};
// Claims several kinds in one step, and stores their shard rules. A standalone node names no home, and its
// rules take effect when it founds a cluster.
struct claim_kinds {
  std::map<std::string, shard_rule> kinds;
  std::optional<node_number> home{};
};
// Replaces the shard rules of kinds that are being split.
struct put_shard_rules {
  std::map<std::string, shard_rule> kinds;
};
// The node has left the cluster, and those of its kinds that no group holds have no home.
struct forget_kinds {
  node_number home{};
};
// Counts the promotions, restores and recoveries of a cluster. Actors check their waits after each (docs/operating/recovery.md).
struct data_losses {
  std::uint64_t count = 0;
  // The number of the last loss that was *torn*: it may have lost messages between actors. 0 if there was none.
  std::uint64_t last_torn = 0;
  bool is_complete_backup = false;  // The restore of this store is not torn.
};
struct note_data_loss {
  bool is_torn = false;
};
struct mark_complete_backup {};
// Replaces the wrapped keys of virtual hosts: broker/catalog/vhost_keys.hpp.
struct edit_keys {
  std::function<result<wrapped_key>(const wrapped_key* present)> edit;  // gets null if there is none yet
  std::optional<std::string> vhost{};                                   // nullopt: all of them
};
// Changes nothing, but touches these records, so that their secrets are encrypted.
struct rewrite_records {
  std::set<std::string> names;
};

// -----------------------------------------------------------------------------------------------------------

struct vhost_links;

struct vhost_entry {
  virtual_host what;
  vhost_policies policies;
  boost::json::array parameters;               // of links, and of components that mean nothing here
  bool closing = false;                        // it is being deleted
  std::shared_ptr<const vhost_links> links{};  // The active ones. Null until the first is set.
  std::optional<wrapped_key> key{};            // Only the record has it, and no export.
  // Tells it from other virtual hosts that had its name. It is 0 if the first start or an older version created it.
  std::uint64_t identity = 0;
  // If it is set, the record has this ciphertext of `parameters`, which lack their passwords until it is decrypted.
  std::string encrypted_parameters{};

  [[nodiscard]] bool is_encrypted() const noexcept { return key && key->is_active(); }
};
using vhost_entry_ptr = std::shared_ptr<const vhost_entry>;

class key_ring;
struct group_record;

// The Raft groups that hold the actors of a kind.
struct kind_placement {
  std::string service{};  // empty if the kind is not sharded, and so has one group
  shard_key key{};
  std::map<std::uint32_t, group_id> groups{};  // by the first position of each

  [[nodiscard]] bool is_sharded() const noexcept { return !service.empty(); }
  // Returns the entry of `groups` that owns the position.
  [[nodiscard]] std::pair<std::uint32_t, group_id> shard_at(std::uint32_t position) const;
};

class access_registry {
public:
  // Octets of the name of a user, virtual host or policy.
  static constexpr std::size_t name_size_max = 255;

  // The names of records that are to be written: those that `record` no longer knows are to be erased.
  using touched = std::set<std::string>;

  // Applies the command to this value, or changes nothing.
  result<access_answer> on(const access_command& command, touched& out);

  // Nothing: there is none of this name.
  [[nodiscard]] std::optional<std::string> record(std::string_view name) const;
  // Puts back what the store held. Refuses what is no record; then this value is not to be used.
  result<void> restore(std::string_view name, std::string_view text);
  // The same in place of what the record held until now. Without a text, the user or the virtual host goes.
  result<void> replace(std::string_view name, const std::optional<std::string>& text);
  // Names every record that there is.
  [[nodiscard]] touched record_names() const;

  // The *secrets* are the passwords in parameters, and the definitions of schedules and call limits. `restore` and `replace`
  // need no key, and leave encrypted ones out of this value. It then gives the same records, but must not run links or
  // schedules, or change them, before `decrypt_secrets`. A change leaves a secret clear until `encrypt_secrets`.
  [[nodiscard]] touched records_with_clear_secrets() const;
  // Does nothing while the ring has no active key.
  void encrypt_secrets(const touched& records, const key_ring& ring);
  result<void> decrypt_secrets(const touched& records, const key_ring& ring);

  [[nodiscard]] const user_accounts& users() const noexcept { return users_; }
  // Null when there is none. One that is being deleted is there.
  [[nodiscard]] vhost_entry_ptr find_vhost(std::string_view name) const;
  [[nodiscard]] std::size_t vhost_count() const noexcept { return vhosts_.size(); }
  // By name.
  [[nodiscard]] std::vector<vhost_entry_ptr> vhosts() const;
  // Gives an identity to each touched virtual host that `before` lacks. An identity is at least `date`, in
  // milliseconds, so a restored store does not use one again.
  void identify_new_vhosts(const access_registry& before, std::int64_t date, touched& changed);
  // Identities only grow. One up to this that no virtual host has was deleted.
  [[nodiscard]] std::uint64_t last_vhost_identity() const noexcept { return last_vhost_identity_; }

  // These passes belong to those who have signed in to the dashboard. A new password ends a user's passes, and so does the user's end.
  [[nodiscard]] const session_token_registry& passes() const noexcept { return *passes_; }

  // Nothing: no node has claimed this kind of durable actors.
  [[nodiscard]] std::optional<node_number> home_of_kind(std::string_view kind) const;
  // 0: the kind is not replicated. The home of one that is may have left the cluster. For a sharded kind, it returns
  // the first shard.
  [[nodiscard]] group_id group_of_kind(std::string_view kind) const;
  // Returns the group of "kind/id", or 0 if the kind is not replicated.
  [[nodiscard]] group_id group_of_actor(std::string_view name) const;
  // These two return null if there is none. The result lives until this value changes.
  [[nodiscard]] const kind_placement* placement_of(std::string_view kind) const;
  [[nodiscard]] const group_record* find_group(group_id group) const;
  // Returns the rule from which the kind's shards are created. Routing uses only `placement_of`.
  [[nodiscard]] shard_rule shard_rule_of(std::string_view kind) const;
  [[nodiscard]] bool has_shard_rules() const noexcept { return !shard_rules_.empty(); }
  // Returns `refused` if the kind has shards with another key.
  [[nodiscard]] result<void> check_shard_key(const std::string& kind, const shard_rule& rule) const;
  [[nodiscard]] std::vector<std::string> kinds_of(group_id group) const;
  // They come by name.
  [[nodiscard]] std::vector<std::string> kinds_without_group(node_number home) const;
  // The journal groups of the cluster come by id. Only its schema writes their records.
  [[nodiscard]] std::vector<std::shared_ptr<const group_record>> groups() const;

  [[nodiscard]] const data_losses& losses() const noexcept { return losses_; }
  [[nodiscard]] bool has_replicated_kinds() const noexcept { return !placements_.empty(); }

  // The services whose handlers run in workers. The map keeps its address in all copies until a service changes.
  [[nodiscard]] const service_map& services() const noexcept { return *services_; }
  // These two return null if there is none. The result lives until this value changes.
  [[nodiscard]] const stored_service* find_service(std::string_view name) const;
  [[nodiscard]] const stored_service* service_of_kind(std::string_view kind) const;
  [[nodiscard]] bool is_deleted_kind(std::string_view kind) const;
  // Returns the kinds of all services, and the deleted kinds.
  [[nodiscard]] std::set<std::string> worker_kinds() const;
  // Returns the manifest that describes one of `worker_kinds`, and null for any other kind.
  [[nodiscard]] const service_manifest* manifest_of_kind(std::string_view kind) const;
  // Returns false if a service or a deleted kind may have changed since the earlier copy.
  [[nodiscard]] bool has_same_services(const access_registry& earlier) const noexcept {
    return services_ == earlier.services_ && deleted_kinds_.size() == earlier.deleted_kinds_.size();
  }
  // Returns `refused` if a C++ program cannot have the kind, because workers have it in another format or with another key.
  [[nodiscard]] result<void> check_program_kind(const std::string& kind, const shard_rule& rule) const;

  [[nodiscard]] const builtin_map& builtins() const noexcept { return builtins_; }
  // Returns 0 if the built-in kind is not in use.
  [[nodiscard]] std::int64_t revision_of(std::string_view kind) const;
  // Returns null if there is none.
  [[nodiscard]] builtin_definition_ptr find_definition(std::string_view kind, std::string_view name) const;
  // The names are sorted.
  [[nodiscard]] std::vector<std::string> definition_names(std::string_view kind) const;

  // That somebody gave the cluster; empty: nobody did.
  [[nodiscard]] std::string cluster_name() const;
  // Objects with `name` and `value`.
  [[nodiscard]] const boost::json::array& global_parameters() const noexcept { return global_parameters_; }

  // All of it, or of one virtual host and without users; without queues, exchanges and bindings.
  [[nodiscard]] definitions exported(std::optional<std::string_view> vhost = std::nullopt) const;

  // Tells published snapshots apart; never 0. Its owner counts it up before it publishes.
  [[nodiscard]] std::uint64_t version() const noexcept { return version_; }
  void count_version() noexcept { ++version_; }

private:
  result<access_answer> apply(const put_user& c, touched& out);
  result<access_answer> apply(const remove_user& c, touched& out);
  result<access_answer> apply(const put_permissions& c, touched& out);
  result<access_answer> apply(const remove_permissions& c, touched& out);
  result<access_answer> apply(const put_topic_permissions& c, touched& out);
  result<access_answer> apply(const remove_topic_permissions& c, touched& out);
  result<access_answer> apply(const forget_exchange& c, touched& out);
  result<access_answer> apply(const put_vhost& c, touched& out);
  result<access_answer> apply(const close_vhost& c, touched& out);
  result<access_answer> apply(const forget_vhost& c, touched& out);
  result<access_answer> apply(const put_policy& c, touched& out);
  result<access_answer> apply(const remove_policy& c, touched& out);
  result<access_answer> apply(const put_vhost_limit& c, touched& out);
  result<access_answer> apply(const put_user_limit& c, touched& out);
  result<access_answer> apply(const put_parameter& c, touched& out);
  result<access_answer> apply(const import_definitions& c, touched& out);
  result<access_answer> apply(const keep_unread& c, touched& out);
  result<access_answer> apply(const begin_passes& c, touched& out);
  result<access_answer> apply(const end_passes& c, touched& out);
  result<access_answer> apply(const claim_kind& c, touched& out);
  result<access_answer> apply(const forget_kinds& c, touched& out);
  result<access_answer> apply(const note_data_loss& c, touched& out);
  result<access_answer> apply(const mark_complete_backup& c, touched& out);
  result<access_answer> apply(const claim_kinds& c, touched& out);
  result<access_answer> apply(const put_shard_rules& c, touched& out);
  result<access_answer> apply(const edit_keys& c, touched& out);
  static result<access_answer> apply(const rewrite_records& c, touched& out);
  result<access_answer> apply(const put_release& c, touched& out);
  result<access_answer> apply(const select_release& c, touched& out);
  result<access_answer> apply(const remove_service& c, touched& out);
  result<access_answer> claim(const claim_kinds& c, touched& out);
  result<access_answer> claim_service(const stored_service& service, const service_host& host, touched& out);
  [[nodiscard]] result<void> check_new_service(const service_manifest& first) const;
  [[nodiscard]] result<void> check_new_release(const service_manifest& next, const service_host& host) const;
  void set_service(const std::string& name, std::optional<stored_service> next);
  result<void> import_service(const stored_service& service, const service_host& host, touched& out);
  [[nodiscard]] std::optional<std::string> service_record(std::string_view name) const;
  result<void> restore_service_record(std::string_view name, std::string_view text);
  result<access_answer> apply(const use_builtin& c, touched& out);
  result<access_answer> apply(const edit_definition& c, touched& out);
  [[nodiscard]] std::optional<std::string> builtin_record(std::string_view record) const;
  result<void> replace_builtin_record(std::string_view record, std::optional<std::string_view> text);
  void add_placements(const group_record& group);
  void remove_placements(const group_record& group);
  void end_passes_of(const std::string& user, touched& out);
  // Each says how many entries were taken, and adds what was not to the report.
  std::size_t import_vhosts(const definitions& all, import_report& report, touched& out);
  std::size_t import_users(const definitions& all, import_report& report, touched& out);
  std::size_t import_rules(const import_definitions& c, import_report& report, touched& out);
  std::size_t import_parameters(const import_definitions& c, import_report& report, touched& out);
  std::size_t import_services(const import_definitions& c, import_report& report, touched& out);
  std::size_t import_builtins(const import_definitions& c, import_report& report, touched& out);
  // False: there was none.
  bool forget_kept(const unread_choice& chosen, touched& out);
  // Calls `edit` with a copy of the entry, and keeps the copy if it returns true.
  template <class Edit>
  result<void> edit_vhost(std::string_view name, touched& out, Edit edit);
  [[nodiscard]] result<vhost_entry_ptr> open_vhost(std::string_view name) const;
  void export_user(std::string_view name, definitions& out) const;

  user_accounts users_;
  persistent_map<vhost_entry_ptr> vhosts_;
  std::uint64_t last_vhost_identity_ = 0;
  persistent_map<node_number> kind_homes_;
  persistent_map<shard_rule> shard_rules_;
  persistent_map<std::shared_ptr<const group_record>> groups_;        // by the names of their records
  persistent_map<std::shared_ptr<const kind_placement>> placements_;  // derived from the groups
  std::shared_ptr<const service_map> services_ = std::make_shared<const service_map>();
  persistent_map<std::string> kind_services_;  // derived from the services
  persistent_map<std::shared_ptr<const service_manifest>> deleted_kinds_;
  builtin_map builtins_;
  data_losses losses_;
  boost::json::array global_parameters_;
  std::shared_ptr<const boost::json::object> unread_ = std::make_shared<const boost::json::object>();
  std::shared_ptr<const session_token_registry> passes_ = std::make_shared<const session_token_registry>();
  std::uint64_t version_ = 1;
};

// The access registry of a new node has the virtual host "/" and this user, who is an administrator and may do everything
// there.
[[nodiscard]] access_registry first_registry(std::string user, password_hash password,
                                             access_registry::touched& out);

}  // namespace posthorn
