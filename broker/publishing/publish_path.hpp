// The steps of a publish that are the same for all protocols, the HTTP API, the library and turns: routing, scheduled delivery,
// exchange histories, quota usage, metrics, the flow map and tracing. The caller checks permissions before, and hands the
// message to its queues afterwards.
//
// Threads   a plain value. A connection keeps one and flushes it once per event; others make one for each publish.
#pragma once

#include "broker/limits/quota_registry.hpp"
#include "broker/publishing/firehose.hpp"
#include "broker/publishing/send_rights.hpp"
#include "broker/telemetry/client_flow.hpp"

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

struct publish_route {
  std::vector<queue_ptr> queues;
  std::shared_ptr<exchange_stats> figures;  // of the exchange
  guarded_receivers guarded{};              // A client's message for these must pass `send_rights`.
};

enum class publisher_kind : std::uint8_t {
  connection,  // It may reuse a route, so a router's name leads to the router's forwarding port.
  request,     // Over HTTP. A router chooses its actors at once.
  program,     // Like `request`, but the node's totals of messages from clients leave it out.
};

struct publish_details {
  std::uint16_t channel = 0;
  bool wants_confirm = false;
  bool mandatory = false;  // The publisher is told if the message reaches no queue.
  bool is_reply = false;   // It goes to a direct reply-to address, so it needs no queue.
  bool is_marked = false;  // `publish_path::mark` was called for it.
};

// The turn of a durable actor as a publisher. It also publishes MQTT's wills.
struct turn_publisher {
  node_context& node;
  const std::shared_ptr<vhost_port>& vhost;  // null while the node stops
  const topology& where;
  outgoing& sent;
  std::string_view name;     // for traces; empty if the message must not appear there
  std::string_view kind{};   // for the flow map; empty to leave the message out
  bool is_recorded = false;  // A connection has already counted and traced the message.
  // If set, the message is routed by `key`, which may be of any length, and only to the queues that this accepts.
  const std::function<bool(const queue_definition&)>* accepts = nullptr;
  std::string_view key{};
};

struct publish_block {
  std::string reason;
  std::chrono::nanoseconds retry_after;
};

// Returns the alarm or quota that blocks a publish now. For `turn`, see `quota_registry::admit`.
[[nodiscard]] std::optional<publish_block> find_publish_block(broker& node, const vhost_port& vhost,
                                                              quota_turn* turn);

// Returns the mailbox of a durable actor, which needs no declaration, or null if the virtual host has no such actor.
[[nodiscard]] queue_ptr find_actor_mailbox(node_context& node, const vhost_port& vhost,
                                           std::string_view name);

// Returns the port that takes a publish for this queue. For a bound actor that can be reached, it is the actor's own.
[[nodiscard]] std::shared_ptr<queue_port> receiving_port(node_context& node, const queue_definition& queue);

class publish_path {
public:
  publish_path(const client_identity& client, publisher_kind kind)
      : client_{client}, node_{client.node.context()}, kind_{kind} {}

  // Replaces `out` with the route of the message by `key`. For `chance`, see `passage`.
  [[nodiscard]] std::optional<refusal> route(const topology& where, const exchange_state& exchange,
                                             const envelope& message, std::string_view key,
                                             std::uint64_t chance, publish_route& out);

  // Shows a message to the message tracer only.
  void mark(const envelope& message, const std::vector<queue_ptr>& queues, bool is_reply);
  // Counts and traces a message. Call this or `mark` before any queue has the message.
  void record(const envelope& message, const std::vector<queue_ptr>& queues,
              const std::shared_ptr<exchange_stats>& figures, publish_details details) {
    if (exchange_ != figures) [[unlikely]] {
      flush_exchange();
      exchange_ = figures;
    }
    ++counts_.exchange_in;
    counts_.exchange_out += queues.size();
    counts_.with_confirm += details.wants_confirm ? 1 : 0;
    counts_.size_sum += message.body().size();
    ++counts_.sizes[size_class_of(message.body().size())];
    if (node_.tracer.is_watching() || node_.flows.is_on() || client_.is_traced()) [[unlikely]]
      trace(message, queues, details);
    if (queues.empty() && !details.is_reply) [[unlikely]]
      count_unroutable(details.mandatory);
  }

  // Does `route`, `record` and `flush` for a turn, and returns the receivers. Histories, flows and traces wait in `by.sent`
  // until the turn is durable. A turn's message is never scheduled, and alarms and quotas do not block it.
  [[nodiscard]] static std::vector<std::shared_ptr<queue_port>> route_in_turn(const turn_publisher& by,
                                                                              envelope_ptr& message);

  // Passes counts and histories on, and returns the number of publishes since the last call.
  std::uint64_t flush() { return counts_.exchange_in == 0 && passed_.empty() ? 0 : flush_all(); }
  // Forgets them instead.
  void discard() noexcept;
  // The client's counters for the flow meter. Call this only while the meter is on.
  [[nodiscard]] client_flow& flow();

private:
  void route_to_actors(const envelope& message, std::string_view name, std::vector<queue_ptr>& out);
  void trace(const envelope& message, const std::vector<queue_ptr>& queues, publish_details details);
  void count_unroutable(bool mandatory);
  void flush_exchange();
  std::uint64_t flush_all();

  const client_identity client_;
  node_context& node_;
  const publisher_kind kind_;

  std::vector<remember::passage_of> passed_;  // Exchanges with a history have yet to hear of these.
  std::shared_ptr<exchange_stats> exchange_;
  struct {
    // The latest publishes, which all went to `exchange_`. `received` and `copies` do not include them yet.
    std::uint64_t exchange_in = 0, exchange_out = 0, exchange_unwanted = 0;
    std::uint64_t received = 0, with_confirm = 0, copies = 0, size_sum = 0;
    message_sizes sizes{};
  } counts_;
  std::unique_ptr<client_flow> flow_;  // null until the flow meter is on for the first time
};

}  // namespace posthorn
