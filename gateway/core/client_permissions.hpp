// This says what a client may do in the virtual host that it has opened, by one version of the access registry. Some questions
// depend on what is there already, so they come with a snapshot of the topology.
//
// Threads   a plain value, of one connection's thread.
#pragma once

#include "access/access_registry.hpp"
#include "access/identity.hpp"
#include "access/permissions.hpp"
#include "access/user.hpp"
#include "broker/publishing/send_rights.hpp"
#include "mailbox/message/envelope.hpp"
#include "mailbox/routing/topology.hpp"

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace posthorn::gateway {

class client_permissions {
public:
  // Only an MQTT client has a `client_id`, which replaces {client_id} in topic permissions. Any other client needs a
  // management tag for the queue of an MQTT session.
  client_permissions(const access_registry& now, std::string_view user, std::string_view vhost,
                     std::string_view client_id = {});
  // The same for any user. `external` is null for a local one.
  client_permissions(const access_registry& now, std::string_view user, const identity* external,
                     std::string_view vhost, std::string_view client_id = {});

  // The version of the registry that this was taken from. A newer one may say something else.
  [[nodiscard]] std::uint64_t version() const noexcept { return version_; }
  // Null: the user was removed meanwhile.
  [[nodiscard]] const user* who() const noexcept { return who_.get(); }
  [[nodiscard]] bool may_open() const noexcept { return who_ && in_vhost_.permissions().may_open(); }
  // Whether it may send messages in the name of others [amqp 28].
  [[nodiscard]] bool may_impersonate() const noexcept { return who_ && who_->may_impersonate(); }

  // Says what is wrong with valid properties that this user may not send; nothing: they are good.
  [[nodiscard]] std::optional<std::string> fault_in(std::span<const std::byte> properties) const;

  // Questions that need nothing but a name are asked directly.
  [[nodiscard]] const vhost_access* operator->() const noexcept { return &in_vhost_; }

  [[nodiscard]] send_rights sends(node_context& node, const topology& now) const {
    return {node, now, who_.get(), in_vhost_};
  }

  // An answer is a refusal, or nothing: it may.
  using answer = std::optional<refusal>;
  [[nodiscard]] answer bind(const topology& now, resource_kind kind, const std::string& destination,
                            const std::string& source, std::string_view key,
                            const std::string& arguments = {}) const;
  [[nodiscard]] answer declare(const topology& now, const declare_queue& command) const;
  [[nodiscard]] answer declare(const topology& now, const declare_exchange& command) const;
  // Asks for each of the message's routing keys; whether it may publish to the exchange at all is another question.
  [[nodiscard]] answer publish_topics(const exchange_state& exchange, const envelope& message) const {
    return publish_topics(exchange, message.routing_key(), message.properties());
  }
  [[nodiscard]] answer publish_topics(const exchange_state& exchange, std::string_view routing_key,
                                      std::span<const std::byte> properties) const;

private:
  std::uint64_t version_;
  std::shared_ptr<const user> who_;
  vhost_access in_vhost_;
};

}  // namespace posthorn::gateway
