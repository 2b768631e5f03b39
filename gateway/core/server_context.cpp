#include "gateway/core/server_context.hpp"

#include <boost/asio/post.hpp>

namespace posthorn::gateway {

namespace {

caf::telemetry::int_counter* protocol_counter(node_context& node, const std::string& label,
                                              std::string_view name, std::string_view help) {
  return node.system.metrics()
      .counter_family("posthorn", name, {"protocol"}, help, "1", true)
      ->get_or_add({{"protocol", label}});
}

}  // namespace

served_protocol::served_protocol(node_context& node, protocol_entry given)
    : entry{std::move(given)},
      traits{entry.gateway->traits()},
      connections{
          node.system.metrics()
              .gauge_family("posthorn", "protocol-connections", {"protocol"}, "Open client connections.")
              ->get_or_add({{"protocol", traits.name}})},
      publishes{protocol_counter(node, traits.name, "protocol-publishes", "Messages received from clients.")},
      deliveries{protocol_counter(node, traits.name, "protocol-deliveries", "Messages sent to clients.")},
      errors{protocol_counter(node, traits.name, "protocol-errors",
                              "Connections closed with a protocol error.")},
      tokens_renewed{protocol_counter(node, traits.name, "protocol-tokens-renewed",
                                      "Tokens that clients replaced on an open connection.")},
      tokens_expired{protocol_counter(node, traits.name, "protocol-tokens-expired",
                                      "Connections closed because their token expired.")} {
  if (traits.detected_as == spoken::amqp) logins = &node.figures.amqp_logins;
}

void io_mailbox::post(std::function<void()> work) {
  const std::lock_guard guard{mutex_};
  if (io_ != nullptr) boost::asio::post(*io_, std::move(work));
}

void io_mailbox::close() {
  const std::lock_guard guard{mutex_};
  io_ = nullptr;
}

}  // namespace posthorn::gateway
