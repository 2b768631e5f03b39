// Finds, creates and deletes the nodes at which a connection's links end, with the user's permissions.
//
// Callbacks  as in broker_session.hpp: later, and not after the connection began to close. Calls may overlap.
// Threads    its connection's. The session is open, and the caller has asked `broker_session::waits_for_lease`.
#pragma once

#include "gateway/amqp10/terminus.hpp"
#include "gateway/core/connection.hpp"
#include "mailbox/message/amqp10_sections.hpp"

namespace posthorn::amqp10 {

class terminus_resolver {
public:
  using attach_handler = std::function<void(std::variant<terminus, terminus_error>)>;
  using done_handler = std::function<void(std::optional<terminus_error>)>;

  explicit terminus_resolver(gateway::connection& client) : client_{client}, broker_{client.session()} {}

  // Keeps no view into `attach`. Each resolved terminus needs a `detach`, unless the connection ends.
  void resolve(const attach_frame& attach, attach_handler then);
  // Call this after the consumer was cancelled or refused. `is_closed` is true only if the client closed a working
  // link without an error, which deletes a durable subscription. `then` may be null.
  void detach(const terminus& end, bool is_closed, done_handler then);

  // Returns the address of a message on an anonymous link, which is valid until the next call.
  [[nodiscard]] std::variant<const node_address*, terminus_error> address_of(const message_sections& message);
  // Returns true if `create_queue` has to finish before a message is routed there.
  [[nodiscard]] bool lacks_queue(const node_address& to);
  void create_queue(const node_address& to, const done_handler& then);

  // The value for `publish_context::publisher`; empty until a link has asked for no-local.
  [[nodiscard]] const std::string& publisher() const noexcept { return publisher_; }

private:
  struct attempt {
    terminus_plan plan;
    attach_handler then;
    int retries_left = 5;
  };
  using attempt_ptr = std::shared_ptr<attempt>;

  [[nodiscard]] bool has_queue(const std::string& name);
  [[nodiscard]] std::optional<refusal> check_target(const node_address& to);
  [[nodiscard]] std::optional<refusal> check_source(const terminus_plan& plan);
  [[nodiscard]] refusal missing(std::string_view what, std::string_view name) const;

  // the steps of `resolve`, in order
  void replace_subscription(const attempt_ptr& one);
  void declare_node(const attempt_ptr& one);
  void bind_node(const attempt_ptr& one);
  void finish(const attempt_ptr& one, std::optional<terminus_error> failed = {});

  void request(gateway::topology_command command, const done_handler& then);
  void delete_subscription(const std::string& queue, const done_handler& then);
  void call_later(const done_handler& then, std::optional<terminus_error> failed = {});

  gateway::connection& client_;
  gateway::broker_session& broker_;
  std::string publisher_;

  // the latest address of `address_of`
  std::string last_text_;
  node_type last_type_ = node_type::queue;
  node_address last_address_;
};

}  // namespace posthorn::amqp10
