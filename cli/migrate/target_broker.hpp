// Reads and changes the target through its management API. Each change can be repeated after an interruption.
//
// Threads   each call blocks the calling thread.
#pragma once

#include "cli/http_client.hpp"
#include "cli/migrate/link_setup.hpp"

#include <vector>

namespace posthorn::migration {

class target_broker {
public:
  explicit target_broker(node_access access);

  [[nodiscard]] const node_access& access() const noexcept { return access_; }
  // Reads the queues, policies, parameters and links.
  [[nodiscard]] result<snapshot> read() const;
  // Also reads the definitions and the user, which only an administrator can do.
  [[nodiscard]] result<snapshot> read_definitions() const;

  // Returns the node's report, with `left_out` and `warnings`.
  [[nodiscard]] result<json::value> import_file(const json::object& file) const;
  // Sets the entries in one step, and fails if the node skips one.
  [[nodiscard]] result<void> import_all(const char* section, const json::array& entries) const;
  [[nodiscard]] result<void> change(const policy_changes& changes) const;
  [[nodiscard]] result<void> set_parameter(const json::value& entry) const;
  [[nodiscard]] result<void> delete_parameter(const std::string& component, const object_name& name) const;
  [[nodiscard]] result<void> delete_own_parameters(const std::string& component,
                                                   const vhost_names& vhosts) const;

private:
  [[nodiscard]] result<void> erase(const std::string& path) const;

  node_access access_;
};

}  // namespace posthorn::migration
