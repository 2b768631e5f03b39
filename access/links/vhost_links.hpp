// Which link parameters of a virtual host are active, and who owns them.
//
// `vhost_entry::parameters` has every parameter as it was given, for listings and exports. One is active only
// if it also has an entry here, which only a command with a `link_author` adds. So parameters that an older
// release stored are inactive [link 10], and a definitions file cannot name an owner.
//
// Threads   plain values.
#pragma once

#include "access/access_registry.hpp"
#include "access/links/link_parameters.hpp"

namespace posthorn {

struct active_link {
  link_parameter parsed;
  std::string owner{};
  std::int64_t instance = 0;
  std::int64_t created_at = 0;  // When it was set to its current value.
  std::size_t size = 0;         // of its value, as JSON
};

struct vhost_links {
  // Every change rewrites the virtual host's whole record. A value's tables must fit into an AMQP frame.
  static constexpr std::size_t count_max = 1000, value_size_max = 16U << 10U, total_size_max = 1U << 20U;

  std::int64_t site = 0;
  persistent_map<std::shared_ptr<const active_link>> active;  // by "component/name"
  std::size_t total_size = 0;
};

// Returns null if the parameter is missing or inactive.
[[nodiscard]] const active_link* find_active_link(const vhost_entry& vhost, std::string_view component,
                                                  std::string_view name);
// Returns true if this element of `vhost.parameters` belongs to a link that does not run.
[[nodiscard]] bool is_inactive_link(const vhost_entry& vhost, const boost::json::object& parameter);
// Names the inactive links and federation policies, such as "shovel 'a'".
[[nodiscard]] std::vector<std::string> inactive_links_of(const vhost_entry& vhost);

// Puts the link's stored passwords in place of the masks in `value` (access/links/link_passwords.hpp).
[[nodiscard]] result<void> unmask_link(const vhost_entry& vhost, std::string_view component,
                                       std::string_view name, boost::json::value& value);
// Validates the command's value and the rights of its author, and changes nothing on an error. Call it
// before the value replaces the one in `vhost.parameters`.
[[nodiscard]] result<void> activate_link(vhost_entry& vhost, const put_parameter& command,
                                         const user_accounts& users);
void deactivate_link(vhost_entry& vhost, std::string_view component, std::string_view name);

// The part of the virtual host's record that is not exported (docs/internals/store.md).
[[nodiscard]] boost::json::object links_record(const vhost_links& links);
[[nodiscard]] result<void> restore_links(vhost_entry& vhost, const boost::json::object& record);

}  // namespace posthorn
