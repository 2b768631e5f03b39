// The management API changes this in a node: users, virtual hosts, permissions, policies and limits, connections that are closed,
// and files of definitions.
//
// Threads   called on any thread, several at a time. The functions never wait; answers come on any thread, or at once.
#pragma once

#include "access/access_registry.hpp"
#include "access/definitions/topology_definitions.hpp"
#include "base/result.hpp"
#include "management/views/audit.hpp"

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {
struct member_keys;
}  // namespace posthorn

namespace posthorn::http {

// Something that a file of definitions declares, and the broker does not.
struct refused_declaration {
  std::string vhost, what, why;  // "/", "queue 'orders'"
};

class administration {
public:
  virtual ~administration() = default;

  // Null while the node starts.
  [[nodiscard]] virtual std::shared_ptr<const access_registry> access() const = 0;
  virtual void change(access_command command, std::function<void(const result<access_answer>&)> answer) = 0;
  // Without a scheme, the node's settings choose one.
  virtual void hash(secret password, std::optional<password_hash::scheme> how,
                    std::function<void(result<password_hash>)> answer) = 0;
  // Closes the connections to this virtual host, or of this user, and tells their clients why.
  virtual void close_connections(const std::optional<std::string>& vhost,
                                 const std::optional<std::string>& user, const std::string& reason) = 0;
  // Adds the exchanges, queues and bindings of all virtual hosts, or of one.
  virtual void export_topology(const std::optional<std::string>& vhost, definitions& to) const = 0;
  // Returns null if there is no such virtual host.
  [[nodiscard]] virtual std::shared_ptr<const topology> present_topology(const std::string& /*vhost*/) const {
    return nullptr;
  }
  // Answers when all of it is durable, with what was refused.
  virtual void import_topology(imported_topology what,
                               std::function<void(result<std::vector<refused_declaration>>)> answer) = 0;
  // Whether copies of all messages of the virtual host go to `amq.rabbitmq.trace`. Until the node's next start.
  [[nodiscard]] virtual bool is_traced(const std::string&) const { return false; }
  virtual void trace(const std::string& /*vhost*/, bool /*is_on*/) {}
  // The messages of the virtual host take so many bytes of its quota, on all nodes.
  [[nodiscard]] virtual std::uint64_t used_quota(const std::string& /*vhost*/) const { return 0; }
  // Encryption at rest: broker/catalog/vhost_keys.hpp. The last two return a command for `change`.
  virtual void list_keys(std::vector<member_keys>&) const {}
  [[nodiscard]] virtual result<edit_keys> plan_rotation(const std::string& /*vhost*/) const {
    return refused("this node has no keys");
  }
  [[nodiscard]] virtual result<edit_keys> plan_rewrap() const { return refused("this node has no keys"); }
  // Returns the key of session cookies. An encrypted node derives it from the stored one and its own keys, so that
  // a copy of its store is not enough to make a cookie.
  [[nodiscard]] virtual std::string session_key(const std::string& stored) const { return stored; }
  // Writes a line to the node's log.
  virtual void warn(const std::string&) {}
  // Writes a line to the audit log.
  virtual void record(const audit_entry&) {}
  // Keeps an event in the store: broker/telemetry/node_events.hpp.
  virtual void keep(std::string_view /*kind*/, std::string_view /*place*/, std::string_view /*reason*/,
                    std::string_view /*source*/) {}
  [[nodiscard]] virtual bool is_in_cluster() const { return false; }
};

}  // namespace posthorn::http
