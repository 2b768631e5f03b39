// The actors of a node that runs elsewhere, with the same types as inside of it:
//
//   auto shop = posthorn::remote_node::connect("amqp://clerk:secret@shop.example/");
//   if (!shop) { … shop.error().text says what to do … }
//   (*shop)->send<Place>("order/7", [](auto place) { … }).get();
//   auto state = (*shop)->ask<Show, Order>("order/7", 5s, [](auto) {});
//   (*shop)->watch("/actors/order/7", [](const posthorn::remote_event& event) { … });
//
// It connects again by itself. What was on its way meanwhile is told as `unreachable`: it may have come.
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

// A node that runs elsewhere.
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
  // Over another way to it.
  explicit remote_node(std::unique_ptr<actor_link> link) : link_{std::move(link)} {}

  // As posthorn::node::send.
  template <class Message, class Fill>
  [[nodiscard]] std::future<result<void>> send(std::string_view to, Fill&& fill) {
    return detail::with_message<Message>(fill,
                                         [&](const typed_message& m) { return link_->send_raw(to, m); });
  }
  // As posthorn::node::ask.
  template <class Question, class Answer, class Fill>
  [[nodiscard]] result<std::unique_ptr<answer_of<Answer>>> ask(std::string_view to,
                                                               std::chrono::milliseconds deadline,
                                                               Fill&& fill) {
    return answer_as<Answer>(to, detail::with_message<Question>(fill, [&](const typed_message& m) {
                                   return link_->ask_raw(to, m, deadline);
                                 }).get());
  }
  // Tells what befalls the actor of this path ("/actors/order/7"), or with "/…" at its end, all below it. On the link's thread: it
  // must not wait.
  void watch(std::string_view path, std::function<void(const remote_event&)> tell) {
    link_->watch(path, std::move(tell));
  }

private:
  std::unique_ptr<actor_link> link_;
};

}  // namespace posthorn
