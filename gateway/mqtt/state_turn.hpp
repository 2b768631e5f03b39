// One turn of an actor of `amq.mqtt`. The first letter of the actor's id selects its role (addresses.hpp):
//
//   session    session_actor.cpp    the will, the subscriptions and the QoS 2 state of one client id
//   run        state_turn.cpp       the sessions that are connected to one start of a node; it tells them when that is lost
//   share      state_turn.cpp       gives each QoS 2 message of a shared subscription to one member
//   retained   retained_actor.cpp   the retained messages of one virtual host
//
// Threads   the handler's.
#pragma once

#include "durable/turns/turn.hpp"
#include "gateway/core/vhost_content.hpp"
#include "gateway/mqtt/records.hpp"
#include "gateway/mqtt/settings.hpp"

namespace posthorn {
class broker;
}

namespace posthorn::mqtt {

class peer_gateways;

inline constexpr std::string_view request_type = "mqtt.request", query_type = "mqtt.query",
                                  tick_type = "mqtt.tick", response_type = "mqtt.response",
                                  vhost_check_type = "mqtt.vhost";

[[nodiscard]] envelope_ptr request_envelope(const node_context& node, std::string_view actor,
                                            const state_request& request, const reply_address& caller);

struct state_turn {
  raw_turn& raw;
  broker& owner;
  const settings& config;
  peer_gateways* peers;              // null after the server has stopped
  std::uint64_t vhost_identity = 0;  // `send` adds it to each request

  [[nodiscard]] std::int64_t now() const noexcept;
  // Returns false while this node may lack a binding that another has confirmed.
  [[nodiscard]] bool may_route() const noexcept;
  void publish(const std::string& vhost, envelope_ptr message) const;
  void send(std::string_view actor, state_request request, const reply_address& caller = {}) const;
  void respond(const reply_address& caller, std::span<const std::byte> response) const;
  void respond(const state_response& response) const { respond(raw.caller(), encode_record(response)); }
  // The response waits until the will has reached its queues, and the threads of its subscribers [mqtt 9].
  void publish_will(const std::string& vhost, envelope_ptr will, std::span<const std::byte> response) const;
  // A value with content of a virtual host names it, and is encrypted with its key.
  void put(std::string_view map, std::string_view key, const operation& value,
           std::string_view vhost = {}) const;
  void save(const session_state& state) const;
  // Returns nullopt if the record's key was deleted with its virtual host.
  template <class Record>
  [[nodiscard]] std::optional<Record> read(std::span<const std::byte> stored) const {
    if (!gateway::is_encrypted_vhost_content(stored)) return decode_record<Record>(stored);
    const auto clear = gateway::decrypt_vhost_content(owner, stored);
    if (!clear) return std::nullopt;
    return decode_record<Record>(*clear);
  }
  // The tick repeats each minute, in case its turn fails.
  void tick_after(std::int64_t milliseconds) const;
  void cancel_tick() const;
};

void run_state_turn(state_turn turn);
// `request` is null for a tick.
void run_session_turn(const state_turn& turn, const state_request* request);
void run_retained_turn(const state_turn& turn, const state_request& request);
// Exports the counters of these turns before their first event.
void register_retained_metrics(node_context& node);

}  // namespace posthorn::mqtt
