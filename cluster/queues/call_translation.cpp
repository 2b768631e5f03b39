#include "cluster/queues/call_translation.hpp"

#include "broker/interfaces/other_nodes.hpp"
#include "broker/queues/clients/channel_limit.hpp"

#include <caf/actor_companion.hpp>
#include <caf/logger.hpp>

#include <algorithm>
#include <type_traits>

namespace posthorn::cluster {

namespace {

class unwatched_companion final : public caf::actor_companion {
public:
  using caf::actor_companion::actor_companion;
  void attach(caf::attachable_ptr) override {}
};

template <class... Kinds>
bool take_news(caf::message& content, std::variant<Kinds...>& news) {
  return ((content.match_elements<Kinds>() && (news = std::move(content.get_mutable_as<Kinds>(0)), true)) ||
          ...);
}

// Each node counts time by a clock of its own, so a reader's wish travels as a date.
template <class Convert>
void convert_start(call_message& what, Convert convert) {
  auto* request = std::get_if<consume>(&what);
  if (request == nullptr || !request->reading || request->reading->start.where != stream_start::from::time)
    return;
  auto reading = *request->reading;
  const auto converted = convert(static_cast<std::int64_t>(reading.start.value));
  reading.start.value = static_cast<std::uint64_t>(std::max<std::int64_t>(0, converted));
  request->reading = std::make_shared<const stream_reading>(std::move(reading));
}

}  // namespace

std::shared_ptr<channel_limit> limit_copies::of(const queue_call& call) {
  if (call.limit == limit_key{}) return nullptr;
  sweep_expired(all_, swept_at_);
  auto& known = all_[call.limit];
  auto limit = known.lock();
  if (!limit) known = limit = std::make_shared<channel_limit>(call.limit_most);
  if (limit->most() != call.limit_most) limit->change(call.limit_most);
  return limit;
}

void limit_copies::on(const limit_answered& answered) {
  const auto found = all_.find(answered.limit);
  if (const auto limit = found == all_.end() ? nullptr : found->second.lock())
    limit->on_answered(answered.count);
}

connection_actor make_remote_client(caf::actor_system& system, watched by_queues,
                                    std::function<void(news_message)> hear) {
  const auto made = by_queues == watched::yes ? system.spawn<caf::actor_companion, caf::hidden>()
                                              : system.spawn<unwatched_companion, caf::hidden>();
  caf::logger::set_current_actor_system(nullptr);  // see durable/requests/request_port.cpp
  caf::actor_cast<caf::actor_companion*>(made)->on_enqueue(
      [tell = std::move(hear)](caf::mailbox_element_ptr element) {
        if (news_message heard; take_news(element->content(), heard)) tell(std::move(heard));
      });
  return caf::actor_cast<connection_actor>(made);
}

void end_remote_client(const connection_actor& handle) {
  auto* companion = caf::actor_cast<caf::actor_companion*>(handle);
  companion->on_exit();
  companion->cleanup(caf::error{}, companion->home_system().dummy_execution_unit());
}

queue_call call_to(queue_port& proxy, call_message what, client_key client) {
  queue_call call{address_of(proxy), std::move(what), client};
  convert_start(call.what, [&](std::int64_t time) { return proxy.origin->node.clock.date_of(time); });
  std::visit(
      [&]<class Message>(const Message& message) {
        if constexpr (requires { message.limit; }) {
          if (!message.limit) return;
          call.limit = {message.limit->number()};
          call.limit_most = message.limit->most();
        } else if constexpr (std::is_same_v<Message, cancel_consumer> ||
                             std::is_same_v<Message, release_holders>) {
          // A connection notes in the port who has left and why, and the queue's node tells operators of that.
          const auto left = proxy.last_consumer.exchange(nullptr);
          if (!left) return;
          call.departed_who = left->who;
          call.departed_why = left->why;
        }
      },
      call.what);
  return call;
}

void receive_call(queue_call& call, const connection_actor& from, connection_id by, limit_copies& limits,
                  const node_clock& clock) {
  convert_start(call.what, [&](std::int64_t date) { return clock.time_of(date); });
  std::visit(
      [&](auto& message) {
        if constexpr (requires { message.from; }) message.from = from;
        if constexpr (requires { message.by; }) message.by = by;
        if constexpr (requires { message.limit; }) message.limit = limits.of(call);
      },
      call.what);
}

void shift_expiries(news_message& news, std::int64_t by) {
  const auto shift = [by](delivery& one) {
    if (one.expires_at != 0 && __builtin_add_overflow(one.expires_at, by, &one.expires_at))
      one.expires_at = INT64_MAX;
  };
  if (auto* some = std::get_if<deliver>(&news)) {
    for (auto& one : some->deliveries) shift(one);
  } else if (auto* answer = std::get_if<reply>(&news)) {
    if (auto* got = std::get_if<fetched>(&answer->what); got != nullptr && got->message) shift(*got->message);
  }
}

std::string home_is_down(node_number home, const queue_port& proxy) {
  return "home node " + quoted_name(proxy.origin->node.others->name_of(home)) + " of " +
         (proxy.durable ? "durable " : "") + proxy.described + " is down or inaccessible";
}

void note_departure(const queue_call& call, queue_port& queue, std::int64_t now) {
  if (call.departed_who.empty()) return;
  queue.last_consumer =
      std::make_shared<const departed_consumer>(departed_consumer{call.departed_who, call.departed_why, now});
}

std::shared_ptr<const departed_consumer> departure_with(node_number down, const node_context& node) {
  return std::make_shared<const departed_consumer>(departed_consumer{
      "a client of node " + quoted_name(node.others->name_of(down)), "that node went down", node.now()});
}

}  // namespace posthorn::cluster
