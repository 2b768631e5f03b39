#include "cluster/queues/stand_ins.hpp"

#include "actors/queues/channel_limit.hpp"
#include "actors/queues/removed_queue.hpp"

#include <caf/actor_companion.hpp>
#include <caf/logger.hpp>

#include <algorithm>
#include <optional>
#include <type_traits>

namespace posthorn::cluster {

namespace {

// A publisher's id is that of its connection and 16 bits for its channel.
publisher_id of_connection(connection_id connection, publisher_id publisher) noexcept {
  return {connection.value << 16U | (publisher.value & 0xffffU)};
}

template <class... Kinds>
bool take_news(caf::message& content, std::variant<Kinds...>& news) {
  return ((content.match_elements<Kinds>() && (news = std::move(content.get_mutable_as<Kinds>(0)), true)) ||
          ...);
}

// A reader's wish has come as a date.
void name_time(consume& request, const node_clock& clock) {
  if (!request.reading || request.reading->start.where != stream_start::from::time) return;
  auto reading = *request.reading;
  const auto time = clock.time_of(static_cast<std::int64_t>(reading.start.value));
  reading.start.value = static_cast<std::uint64_t>(std::max<std::int64_t>(0, time));
  request.reading = std::make_shared<const stream_reading>(std::move(reading));
}

// Forgets what has expired whenever the map has doubled.
template <class Map>
void sweep_expired(Map& all, std::size_t& swept_at) {
  if (all.size() <= 2 * swept_at) return;
  std::erase_if(all, [](const auto& one) { return one.second.expired(); });
  swept_at = all.size();
}

}  // namespace

void stand_ins::on(node_number from, queue_call& call, bool knows_all) {
  auto& speaker = stand_in_for(from, call.client);
  const auto limit = limit_of(from, call);
  const auto queue = way_.find(call.to);
  if (queue) note_consumers(from, call, queue);
  std::visit(
      [&]<class Message>(Message& message) {
        if constexpr (requires { message.from; }) {
          if (!speaker.handle) return;  // the call has only changed a limit
          message.from = speaker.handle;
        }
        if constexpr (requires { message.by; }) message.by = speaker.id;
        if constexpr (requires { message.limit; }) message.limit = limit;
        if constexpr (std::is_same_v<Message, consume>) name_time(message, way_.node.clock);
        if constexpr (std::is_same_v<Message, publish_batch>) {
          for (auto& one : message.messages) {
            speaker.client = {one.from.value >> 16U};
            one.from = of_connection(speaker.id, one.from);
          }
        }
        if (queue) return queue->post(std::move(message));
        const bool is_deleted = knows_all && source_of(call.to.id) != id_source::name;
        removed_queue{"queue " + quoted_name(call.to.name) + " in vhost " + quoted_name(call.to.vhost),
                      !is_deleted}(message);
      },
      call.what);
}

// The problem of a queue that nobody takes from names its last consumer.
void stand_ins::note_consumers(node_number from, const queue_call& call,
                               const std::shared_ptr<queue_port>& queue) {
  if (!call.departed_who.empty()) {
    queue->last_consumer = std::make_shared<const departed_consumer>(
        departed_consumer{call.departed_who, call.departed_why, way_.node.now()});
  }
  if (!std::holds_alternative<consume>(call.what)) return;
  auto& of = nodes_[from];
  sweep_expired(of.consumed, of.consumed_swept_at);
  of.consumed[queue->id] = queue;
}

stand_ins::stand_in& stand_ins::stand_in_for(node_number from, client_key key) {
  if (key == client_key{}) return nobody_;
  auto& one = nodes_[from].clients[key];
  if (one.handle) return one;
  const auto made = way_.node.system.spawn<caf::actor_companion, caf::hidden>();
  caf::logger::set_current_actor_system(nullptr);  // see actors/durable/client.cpp
  one.handle = caf::actor_cast<connection_actor>(made);
  one.id = node_context::next_id<connection_id>(way_.node.last_connection);
  // This runs on the thread of the queue that sends.
  caf::actor_cast<caf::actor_companion*>(made)->on_enqueue(
      [this, from, key, id = one.id](caf::mailbox_element_ptr element) {
        client_news heard{key, {}};
        if (!take_news(element->content(), heard.what)) return;
        way_.network.post([this, from, id, news = std::move(heard)]() mutable { pass_on(from, id, news); });
      });
  return one;
}

void stand_ins::pass_on(node_number to, connection_id heard_by, client_news& news) {
  const auto& clients = nodes_[to].clients;
  const auto found = clients.find(news.client);
  if (found == clients.end() || found->second.id != heard_by) return;
  if (auto* told = std::get_if<settled>(&news.what)) {
    for (auto& one : told->settlements) one.by = of_connection(found->second.client, one.by);
  }
  way_.send_one(to, std::move(news));
}

std::shared_ptr<channel_limit> stand_ins::limit_of(node_number from, const queue_call& call) {
  if (call.limit == limit_key{}) return nullptr;
  auto& of = nodes_[from];
  sweep_expired(of.limits, of.limits_swept_at);
  auto& known = of.limits[call.limit];
  auto limit = known.lock();
  if (!limit) known = limit = std::make_shared<channel_limit>(call.limit_most);
  if (limit->most() != call.limit_most) limit->change(call.limit_most);
  return limit;
}

void stand_ins::on(node_number from, const limit_answered& answered) {
  const auto& limits = nodes_[from].limits;
  const auto found = limits.find(answered.limit);
  if (const auto limit = found == limits.end() ? nullptr : found->second.lock())
    limit->on_answered(answered.count);
}

void stand_ins::on(node_number from, const client_gone& gone) {
  if (const auto one = nodes_[from].clients.extract(gone.client)) end(one.mapped());
}

void stand_ins::on_down(node_number node) {
  const auto left = std::make_shared<const departed_consumer>(
      departed_consumer{"a client of node " + quoted_name(way_.node.others->name_of(node)),
                        "that node went down", way_.node.now()});
  for (const auto& [id, consumed] : nodes_[node].consumed) {
    if (const auto queue = consumed.lock(); queue && queue->consumers != 0) queue->last_consumer = left;
  }
  for (const auto& [key, one] : nodes_[node].clients) end(one);
  nodes_.erase(node);
}

void stand_ins::end(const stand_in& one) const {
  auto* companion = caf::actor_cast<caf::actor_companion*>(one.handle);
  companion->on_exit();
  companion->cleanup(caf::error{}, way_.node.system.dummy_execution_unit());
}

}  // namespace posthorn::cluster
