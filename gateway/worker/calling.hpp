// A connection that calls: it publishes the messages of its client, and answers each call once.
//
// All requests share one direct reply address, and a request's correlation id is its number on the channel. Direct
// replies are not stored, so a leader that fails or a client that reads slowly can lose one. Then the connection
// polls the actor for the reply that is recorded under the request's key, or repeats a query or a wait for a result.
//
// During an alarm, the calls that it blocks wait here in order, so that those which pass it can be read.
//
// Threads   its connection's, within an event.
// Limits    see the constants. The broker session limits unconfirmed messages.
#pragma once

#include "durable/client/call_admission.hpp"
#include "durable/requests/call_table.hpp"
#include "durable/workers/dispatcher/calls.hpp"
#include "gateway/worker/actor_searches.hpp"
#include "gateway/worker/item_output.hpp"
#include "mailbox/queue/refused_sends.hpp"

#include <deque>
#include <list>

namespace posthorn {
class wait_reasons;
}

namespace posthorn::worker_gateway {

class calling {
public:
  struct caller {
    std::string account, user_text;
    bool wants_reasons = false;
    bool is_stranger = false;  // It holds a call token.
    std::int64_t opened_at = 0;
  };

  calling(gateway::connection& client, item_output& out, actor_searches& searches, const caller& by);

  // Returns false if the input is stalled, and the call has to be offered again.
  [[nodiscard]] bool receive(const workers::item& call);
  void on_reply(const envelope& message);
  void on_settled(std::uint64_t last, std::span<const std::uint64_t> rejected);
  // `reason` is empty when the alarm or quota has ended.
  void on_blocked(std::string_view reason);
  // Is called once a second during an outage of the node. It closes the connection if a call is stuck.
  void on_outage(bool must_leave);

private:
  static constexpr std::size_t requests_max = 65'536, requests_size_max = std::size_t{256} << 20;
  static constexpr std::size_t replies_size_max = std::size_t{64} << 20, searches_max = 16;
  // Beyond this size of deferred calls, the input is stalled.
  static constexpr std::size_t deferred_size_max = std::size_t{4} << 20, deferred_call_cost = 1024;
  // Times are milliseconds of the node's clock.
  static constexpr std::int64_t first_poll_delay = 1000;
  // The client's own timer ends a call, so the reason for a wait is sent before the deadline. A send has none here.
  static constexpr std::int64_t explain_ahead = 1000, explain_send_after = 200;
  // An SDK reconnects without a pause if its connection has lasted 2 s.
  static constexpr std::int64_t stay_min = 2100, stuck_after = 1000, rights_check_period = 1000;
  static constexpr std::chrono::milliseconds tick{50};

  struct open_request {
    std::int64_t id = 0;
    envelope_ptr message{};
  };
  struct open_send {
    std::uint64_t number = 0;
    std::int64_t id = 0, sent_at = 0;
    std::string receiver{};  // empty for an exchange
    sender_stamp stamp{};
  };
  struct deferred_call {
    workers::item call{};
    std::int64_t received_at = 0;  // a date
    std::size_t size = 0;
  };
  using request_step = call_table<open_request>::step;

  // These four return false if the input is stalled.
  [[nodiscard]] bool receive_message(const workers::item& call);
  [[nodiscard]] bool defer(const workers::item& call);
  [[nodiscard]] bool admit();
  [[nodiscard]] bool start_deferred();
  [[nodiscard]] bool is_blocked_by_alarm(const workers::item& call);
  [[nodiscard]] bool may_serve();
  // `received_at` is a date, from which the call's deadline counts. Without it, the call has just arrived.
  void start_message(const workers::item& call, std::optional<std::int64_t> received_at = std::nullopt);
  void start_request(std::int64_t id, const workers::item& call, std::optional<std::int64_t> received_at);
  void start_send(std::int64_t id, const workers::item& call);
  void start_search(std::int64_t id, const workers::item& call);
  void start_control(std::int64_t id, const workers::item& call);
  [[nodiscard]] std::optional<refusal> publish(envelope_ptr message);
  [[nodiscard]] std::optional<refusal> route_to_actor(const envelope& message);
  [[nodiscard]] std::optional<refusal> check_actor_rights(const envelope& message);
  void refuse(std::int64_t id, const refusal& why);
  [[nodiscard]] workers::item rejection(std::int64_t id, std::uint64_t number, std::string_view receiver);

  [[nodiscard]] bool follows_leader(const envelope& request) const;
  void finish(const open_request& ended, const workers::item& last);
  void poll(const request_step& due, std::int64_t now);
  void arm_timer();
  void on_tick();
  void explain(std::int64_t id, const std::string& reason);
  void explain_sends(wait_reasons& reasons, std::int64_t now);
  void leave();

  gateway::connection& client_;
  gateway::broker_session& session_;
  gateway::session_channel& channel_;
  node_context& node_;
  item_output& out_;
  actor_searches& searches_;
  const std::string account_, user_text_;
  const bool wants_reasons_, is_stranger_;
  const std::int64_t opened_at_;

  call_table<open_request> requests_;  // by their numbers
  std::deque<open_send> sends_;
  // A mailbox knows only its own refusals, and forgets them when its actor sleeps or moves.
  refused_sends refused_;
  std::list<deferred_call> deferred_;
  std::string deferred_by_;  // This alarm blocks each of them.
  std::size_t requests_size_ = 0, deferred_size_ = 0, search_count_ = 0;
  std::int64_t may_serve_until_ = 0;  // `may_serve_` is valid before this time.
  bool may_serve_ = false;
  bool is_timer_armed_ = false;
  std::uint64_t explained_send_ = 0;  // the number of the last one
  // When a receiver was last unavailable, and since when searches have been open without an answer.
  std::int64_t unavailable_at_ = 0, searching_since_ = 0;
  std::string
      leaves_because_;  // If it is set, new calls are ignored. The client repeats them after its reconnect.
};

}  // namespace posthorn::worker_gateway
