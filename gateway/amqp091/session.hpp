// A client that has opened a virtual host: its channels, and what it says on them.
//
//   session.cpp              frames, opening and closing of channels, refusals, requests and their answers
//   session_topology.cpp     exchanges, queues and bindings
//   session_consumers.cpp    consumers, deliveries, and the client's answers to them
//   session_publish.cpp      a message's way in, and its confirm
//   session_transaction.cpp  tx.select, tx.commit, tx.rollback
//   session_replies.cpp      direct reply-to
//   session_report.cpp       the session as others see it
//
// It translates methods into calls of the broker session (gateway/core/broker_session.hpp), and its callbacks into frames.
//
// Owns      the channels, and the requests that wait for an answer (requests.hpp tells their order).
// Ends      when its connection leaves this phase. If the session itself finds a reason for that, it reports it to the
//           connection, and the session ends as soon as the function that found the reason has returned.
// Threads   its connection's.
// Limits    requests without an answer, and publishes on their way: see the types of both; beyond them the socket is not read.
//           Transactions that were not committed: `transactions_max`; beyond it the channel is closed.
#pragma once

#include "gateway/amqp091/channel.hpp"
#include "gateway/amqp091/frame.hpp"
#include "gateway/amqp091/handshake.hpp"
#include "gateway/amqp091/methods.hpp"
#include "gateway/amqp091/requests.hpp"
#include "gateway/amqp091/wire.hpp"
#include "gateway/core/connection.hpp"

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

namespace posthorn::amqp091 {

class connection;

class session {
public:
  session(connection& of, client_terms terms);
  session(const session&) = delete;
  session& operator=(const session&) = delete;

  // --- input ---

  // Before the frames of a chunk.
  void begin_input();
  void on_frame(const frame& f);
  [[nodiscard]] bool is_committing(std::uint16_t number);

  // --- callbacks of the broker session ---

  void on(reply& message);
  void send_delivery(const session_channel& c, const gateway::channel_holder& holder, const delivery& d,
                     std::uint64_t tag);
  void confirm(channel& c, std::uint64_t last, std::span<const std::uint64_t> rejected);
  void return_message(const session_channel& c, const envelope& message);
  void on_consumer_ended(channel& c, const gateway::channel_holder& consumer, gateway::consumer_end why);
  void on_ack_timeout(const session_channel& c, const gateway::channel_holder& holder);
  void send_blocked(std::string_view reason);
  void send_unblocked();

  // --- output ---

  // The frames that `refuse_later` holds back go out now.
  void send_refusals();

  // --- the end ---

  // Ends everything. With `waits`, and if queues have to go with the connection, gives the token with which the vhost
  // answers when they are gone; else 0.
  request_token end(bool waits, std::string_view why);
  // Ends everything after an exception, which may have interrupted `end`, too. Publishes and acknowledgements that were not
  // sent to their queues yet are dropped, because they may be incomplete.
  void abandon(std::string_view why);
  void describe(client_report& to) const;
  [[nodiscard]] std::vector<gateway::transaction*> open_transactions();

private:
  using bytes = std::span<const std::byte>;

  // Functions that return bool without a word about it: true, the channel or at least the connection goes on; false, the
  // input waits, or the connection is being closed.

  // --- frames and channels: session.cpp ---
  bool on_method(std::uint16_t number, bytes payload);
  bool on_connection_method(const any_method& m);
  void on_close();
  bool on_new_secret(std::string_view given);
  bool renew_token(std::string_view token);
  bool on_channel_method(std::uint16_t number, const any_method& m);
  void on_channel_open(std::uint16_t number);
  void on_channel_close(channel& c);
  // Its consumers leave queues that are deleted with their last consumer. True: the queues will answer, and the caller says
  // what the last request is about.
  bool leave_auto_delete_queues(channel& c);
  void release(channel& c, std::string_view why);
  void release_everything(request_token token, std::string_view why);
  void count_closed_channels(std::size_t count);
  channel* find_channel(std::uint16_t number);
  bool on(channel& c, const method::channel_flow& m);
  bool on(channel& c, const method::access_request& m);
  void answer_wait_probe(const channel& c, std::string_view name);

  // --- requests: session.cpp ---
  // All that was published or answered before takes effect before the request.
  request& ask(channel& c, method_id about, bool no_wait, request_kind kind = request_kind::alone);
  bool ask_vhost(channel& c, method_id about, bool no_wait, decltype(topology_request::command) command);
  // Passes the broker session's reply to the request with this token.
  [[nodiscard]] gateway::reply_handler reply_to(request_token token);
  [[nodiscard]] bool must_wait(std::uint16_t number, const any_method& m) const;
  void answer(const request& r, reply& message);

  // --- refusing: session.cpp ---
  bool refuse(const channel& c, method_id about, const refusal& why);
  bool refuse_channel(std::uint16_t number, reply_code code, std::string_view why, method_id about);
  void refuse_later(std::uint16_t number, const method::channel_close& refusal);
  // A permission is missing. Requests that came before are answered before.
  bool refuse_access(channel& c, method_id about, const refusal& why);
  // A header or body came where a method is due [amqp 32].
  bool refuse_content();
  // The frame in hand, and all input behind it, waits for an answer.
  bool stall();
  // False: the connection is about to leave this phase.
  [[nodiscard]] bool is_running() const noexcept;

  // --- exchanges, queues and bindings: session_topology.cpp ---
  bool on(channel& c, const method::exchange_declare& m);
  bool on(channel& c, const method::exchange_delete& m);
  bool on(channel& c, const method::exchange_bind& m);
  bool on(channel& c, const method::exchange_unbind& m);
  bool on(channel& c, const method::queue_declare& m);
  bool on(channel& c, const method::queue_bind& m);
  bool on(channel& c, const method::queue_unbind& m);
  bool on(channel& c, const method::queue_purge& m);
  bool on(channel& c, const method::queue_delete& m);
  std::optional<std::string> name_for(channel& c, std::string_view name, method_id about);
  std::optional<queue_ptr> queue_for(channel& c, std::string_view name, method_id about);
  [[nodiscard]] bool is_at_hand(std::uint16_t number, std::string_view queue) const;
  [[nodiscard]] bool knows_actor(std::string_view name) const;

  // --- consumers and deliveries: session_consumers.cpp ---
  bool on(channel& c, const method::basic_qos& m);
  bool on(channel& c, const method::basic_consume& m);
  bool on(channel& c, const method::basic_cancel& m);
  bool on(channel& c, const method::basic_get& m);
  bool on(channel& c, const method::basic_ack& m);
  bool on(channel& c, const method::basic_nack& m);
  bool on(channel& c, const method::basic_reject& m);
  bool on(channel& c, const method::basic_recover& m);
  bool on(channel& c, const method::basic_recover_async& m);
  bool recover(channel& c, bool requeue, method_id about);
  bool answer_deliveries(channel& c, std::uint64_t tag, bool multiple, outcome how, method_id about);
  bool limit_channel(channel& c, std::uint16_t most);
  void on_fetched(channel& c, const request& r, const fetched& answer);
  void report_oversized(const gateway::channel_holder& holder, const delivery& d, std::size_t size);
  void look_at_headers(const gateway::channel_holder& holder, const delivery& d, std::size_t size);

  // --- publishing: session_publish.cpp ---
  bool on(channel& c, const method::confirm_select& m);
  bool on_publish(channel& c, const method::basic_publish& m);
  bool on_content_header(channel& c, bytes payload);
  bool on_body(channel& c, bytes payload);
  void on_message(channel& c);
  // An error of the exchange is reported before this error of the properties.
  bool refuse_properties(channel& c, const refusal& why);

  // --- events for those who listen: session_report.cpp ---
  void tell(std::string_view event, const channel& c) const;

  // --- transactions: session_transaction.cpp ---
  bool on(channel& c, const method::tx_select& m);
  bool on(channel& c, const method::tx_commit& m);
  bool on(channel& c, const method::tx_rollback& m);
  void on_commit_ended(channel& c, const gateway::commit_report& report);
  void drop_transaction(channel& c);

  // --- direct reply-to: session_replies.cpp ---
  bool consume_replies(channel& c, const method::basic_consume& m, std::string tag);
  void stop_replies(channel& c);
  bool answer_for_reply_address(channel& c, const method::queue_declare& m);

  template <class Method>
  void send(std::uint16_t number, const Method& m) {
    encode(number, m, out_);
  }

  // the connection's, which outlives its phases
  connection& connection_;
  gateway::broker_session& core_;
  gateway::server_context& server_;
  const connection_id id_;
  const connection_actor& self_;
  const std::string& peer_;
  buffer& out_;
  gateway::queue_traffic& traffic_;
  const gateway::client_permissions& permissions_;

  const client_terms terms_;
  bool awaits_lease_ = false;     // for this chunk of input
  std::uint64_t bytes_seen_ = 0;  // The connection had received so many at the last `begin_input`.

  std::unordered_map<std::uint16_t, std::unique_ptr<channel>> channels_;
  channel* found_last_ = nullptr;  // A message has three frames or more, which saves their lookups.
  std::uint16_t closed_last_ = 0;  // a channel that the client closed, and cannot have heard of it
  buffer refusals_;                // frames that `refuse_later` holds back
  request_queue requests_;
  enum class renewal : std::uint8_t { none, checking, accepted };
  renewal renewal_ = renewal::none;  // of the connection.update-secret at which the input is stalled
};

}  // namespace posthorn::amqp091
