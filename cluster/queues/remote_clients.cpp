#include "cluster/queues/remote_clients.hpp"

#include "broker/queues/removed_queue.hpp"
#include "cluster/queues/remote_trace.hpp"

#include <type_traits>

namespace posthorn::cluster {

namespace {

// A publisher's id is that of its connection and 16 bits for its channel.
publisher_id of_connection(connection_id connection, publisher_id publisher) noexcept {
  return {connection.value << 16U | (publisher.value & 0xffffU)};
}

}  // namespace

void remote_clients::on(node_number from, queue_call& call, bool knows_all) {
  auto& speaker = remote_client_for(from, call.client);
  const auto queue = way_.find(call.to);
  receive_call(call, speaker.handle, speaker.id, nodes_[from].limits, way_.node.clock);
  if (queue) note_consumers(from, call, queue);
  std::visit(
      [&]<class Message>(Message& message) {
        if constexpr (requires { message.from; }) {
          if (!speaker.handle) return;  // the call has only changed a limit
        }
        if constexpr (std::is_same_v<Message, publish_batch>) {
          trace_remote_publishes(way_.node, from, call.to.vhost, queue, message);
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
void remote_clients::note_consumers(node_number from, const queue_call& call,
                                    const std::shared_ptr<queue_port>& queue) {
  note_departure(call, *queue, way_.node.now());
  if (!std::holds_alternative<consume>(call.what)) return;
  auto& of = nodes_[from];
  sweep_expired(of.consumed, of.consumed_swept_at);
  of.consumed[queue->id] = queue;
}

remote_clients::remote_client& remote_clients::remote_client_for(node_number from, client_key key) {
  if (key == client_key{}) return nobody_;
  auto& one = nodes_[from].clients[key];
  if (one.handle) return one;
  one.id = node_context::next_id<connection_id>(way_.node.last_connection);
  one.handle =
      make_remote_client(way_.node.system, watched::yes, [this, from, key, id = one.id](news_message heard) {
        way_.network.post([this, from, id, news = client_news{key, std::move(heard)}]() mutable {
          pass_on(from, id, news);
        });
      });
  return one;
}

void remote_clients::pass_on(node_number to, connection_id heard_by, client_news& news) {
  const auto& clients = nodes_[to].clients;
  const auto found = clients.find(news.client);
  if (found == clients.end() || found->second.id != heard_by) return;
  shift_expiries(news.what, way_.node.clock.cluster_ahead());
  if (auto* told = std::get_if<settled>(&news.what)) {
    for (auto& one : told->settlements) one.by = of_connection(found->second.client, one.by);
  }
  way_.send_one(to, std::move(news));
}

void remote_clients::on(node_number from, const limit_answered& answered) {
  nodes_[from].limits.on(answered);
}

void remote_clients::on(node_number from, const client_gone& gone) {
  if (const auto one = nodes_[from].clients.extract(gone.client)) end_remote_client(one.mapped().handle);
}

void remote_clients::on_down(node_number node) {
  const auto left = departure_with(node, way_.node);
  for (const auto& [id, consumed] : nodes_[node].consumed) {
    if (const auto queue = consumed.lock(); queue && queue->consumers != 0) queue->last_consumer = left;
  }
  for (const auto& [key, one] : nodes_[node].clients) end_remote_client(one.handle);
  nodes_.erase(node);
}

}  // namespace posthorn::cluster
