// A client for the actors of a remote node, with the same typed calls as inside the node:
//
//   auto shop = posthorn::remote_node::connect("amqp://clerk:secret@shop.example/");
//   if (!shop) { … shop.error().text says what to do … }
//   (*shop)->send<Place>("order/7", [](auto place) { … }).get();
//   auto state = (*shop)->ask<Show, Order>("order/7", 5s, [](auto) {});
//   (*shop)->watch("/actors/order/7", [](const posthorn::remote_event& event) { … });
//
// It reconnects automatically. A message that was in flight fails with `unreachable`, and may have arrived.
//
// Threads   any.
#pragma once

#include "posthorn/standard.hpp"

#include "client/amqp_link.hpp"
#include "posthorn/answer.hpp"
#include "posthorn/turn.hpp"

#include <chrono>
#include <functional>
#include <future>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

namespace posthorn {

// A connection to a remote node.
class remote_node {
public:
  // amqp://USER:PASSWORD@HOST:PORT/VHOST, each part optional. The durable actors of a node are in the virtual host "/".
  [[nodiscard]] static result<std::unique_ptr<remote_node>> connect(std::string_view uri) {
    const auto address = parse_amqp_uri(uri);
    if (!address) return address.error();
    auto link = connect_by_amqp(*address);
    if (!link) return link.error();
    return std::make_unique<remote_node>(std::move(*link));
  }
  // Uses another transport to the node.
  explicit remote_node(std::unique_ptr<actor_link> link) : link_{std::move(link)} {}

  // As posthorn::node::send.
  template <class Message, class Fill = detail::no_fields>
  [[nodiscard]] std::future<result<void>> send(std::string_view to, Fill&& fill = {}) {
    return detail::with_message<Message>(fill,
                                         [&](const typed_message& m) { return link_->send_raw(to, m); });
  }
  // As posthorn::node::ask.
  template <class Question, class Answer, class Fill = detail::no_fields>
  [[nodiscard]] result<std::unique_ptr<answer_of<Answer>>> ask(std::string_view to,
                                                               std::chrono::milliseconds deadline,
                                                               Fill&& fill = {}) {
    return answer_as<Answer>(to, detail::with_message<Question>(fill, [&](const typed_message& m) {
                                   return link_->ask_raw(to, m, deadline);
                                 }).get());
  }
  // Calls `tell` for each event of the actor at `path` ("/actors/order/7") or, if the path ends in "/…", of
  // all actors below it. `tell` runs on the link's thread, and must not block.
  void watch(std::string_view path, std::function<void(const remote_event&)> tell) {
    link_->watch(path, std::move(tell));
  }

private:
  std::unique_ptr<actor_link> link_;
};

}  // namespace posthorn
