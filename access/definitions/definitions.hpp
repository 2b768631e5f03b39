// A node's or a virtual host's definitions as RabbitMQ exports and imports them: the JSON of `rabbitmqctl
// export_definitions` and of GET /api/definitions, as far as users, virtual hosts and their
// rules go. Queues, exchanges and bindings are passed on as they are: whoever has the topology reads them.
//
//   users               name, password_hash, hashing_algorithm, limits; tags as a list, or, when it is read,
//                       one text with commas; password, which is to be hashed, only when it is read. Users
//                       are exported with their hash, so that the file is a secret
//   vhosts              name, limits, metadata.description, .tags, .default_queue_type; these are read
//                       outside metadata, too
//   permissions         user, vhost, configure, write, read
//   topic_permissions   user, vhost, exchange, write, read
//   policies            vhost, name, pattern, definition, priority, apply-to
//   parameters          of component operator_policy and vhost-limits; all others are kept as they are
//   global_parameters, queues, exchanges, bindings
//                       as they came
//   posthorn_services   name, current, releases (access/service_json.hpp); only if there are any
//   posthorn_schedules, posthorn_limits
//                       name, and fields that the node checks when it imports them; only if there are any
//   rabbit_version, rabbitmq_version
//                       only the major version is read; the caller supplies the one to write
//
// Such a file comes from another broker, another version or another program, and one entry that is of no use here spoils
// nothing: it is left out, and said to be, with the reason ("policies[2] 'p': ..."). What is no mistake but means nothing here
// (a pattern that cannot be matched in linear time, a section of a plugin) stands in `unread`, so that the next export has it
// again. The import checks that a permission's user exists.
//
// A *restriction* is a permission, a topic permission, or a limit of a user or a virtual host. Skipping one would leave a user
// with more rights than the file means, so one that cannot be read fails the whole file.
//
// Threads   plain values.
#pragma once

#include "access/builtin_definitions.hpp"
#include "access/limits.hpp"
#include "access/password.hpp"
#include "access/permissions.hpp"
#include "access/policy.hpp"
#include "access/service_manifest.hpp"
#include "access/user.hpp"
#include "base/result.hpp"

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>

#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

struct virtual_host {
  std::string name;
  std::string description;
  std::vector<std::string> tags;
  std::optional<std::string> default_queue_type;
  bool is_protected = false;  // it cannot be deleted
  vhost_limits limits;

  friend bool operator==(const virtual_host&, const virtual_host&) = default;
};

// The outcome of reading or importing a file.
struct import_report {
  std::size_t taken = 0;              // entries that are on the node now, new or as before
  std::vector<std::string> left_out;  // what was not taken, and why; sentences
  std::vector<std::string> warnings;  // what was taken, but not as it stands there; sentences
};

struct definitions {
  struct user_entry {
    user value;
    std::optional<secret> password;  // to be hashed by a worker, into value.password
    bool keeps_password = false;  // what the file has cannot be checked: one that the user has already stays
  };
  struct permissions_entry {
    std::string user, vhost;
    resource_permissions given;
  };
  struct topic_permissions_entry {
    std::string user, vhost, exchange;
    topic_permissions given;
  };
  struct policy_entry {
    policy_kind kind = policy_kind::ordinary;
    std::string vhost;
    policy value;
  };
  struct builtin_entry {
    builtin_section section;
    std::string name;
    boost::json::object value;
  };

  std::vector<user_entry> users;
  // The list also has virtual hosts that stand nowhere else, if their limits came as a parameter.
  std::vector<virtual_host> vhosts;
  std::vector<permissions_entry> permissions;
  std::vector<topic_permissions_entry> topic_permissions;
  std::vector<policy_entry> policies;
  boost::json::array parameters, global_parameters;
  boost::json::array queues, exchanges, bindings;

  // Lists of entries as they came, by the name of their section, and sections that are not known.
  boost::json::object unread;
  import_report report;  // of reading
  bool is_from_rabbitmq_3 = false;
  std::vector<stored_service> services{};
  std::vector<builtin_entry> builtins{};
  // A sentence for each restriction that could not be read. The definitions must not be imported if there is one.
  std::vector<std::string> invalid_restrictions{};
};

// `octets` is a file as it was saved (base/saved_text.hpp). `vhost` is for what names none, as in a file that was exported
// from one virtual host; without it, that is a mistake. Returns `refused` if the file has an invalid restriction.
[[nodiscard]] result<definitions> definitions_of(std::string_view octets,
                                                 std::optional<std::string_view> vhost = std::nullopt);
// The same of what was parsed already. The caller must check `invalid_restrictions`.
[[nodiscard]] definitions definitions_in(const boost::json::object& file,
                                         std::optional<std::string_view> vhost = std::nullopt);

// Returns the error of a file with these invalid restrictions.
[[nodiscard]] error restriction_error(const std::vector<std::string>& reasons);

// In RabbitMQ's format, with what was kept unread; a password that waits to be hashed is left out. `version` is the RabbitMQ
// whose behaviour this is.
[[nodiscard]] boost::json::object to_json(const definitions& all, std::string_view version);

// Its parameters in RabbitMQ's format: limits and operator policies, and those that mean nothing here.
[[nodiscard]] boost::json::array parameters_of(const definitions& all);

}  // namespace posthorn
