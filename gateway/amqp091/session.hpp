// A client that has opened a virtual host: its channels, and what it says on them.
//
//   session.cpp              frames, opening and closing of channels, refusals, requests and their answers
//   session_topology.cpp     exchanges, queues and bindings
//   session_consumers.cpp    consumers, deliveries, and the client's answers to them
//   session_publish.cpp      a message's way in, and its confirm
//   session_quota.cpp        publishes that wait for a quota
//   session_lease.cpp        input that waits for the node's lease on the cluster's metadata
//   session_transaction.cpp  tx.select, tx.commit, tx.rollback
//   session_replies.cpp      direct reply-to
//   session_report.cpp       the session as others see it
//   session_trace.cpp        copies of its messages, while its virtual host is traced
//
// Owns      the channels, the requests that wait for an answer (requests.hpp tells their order), and the traffic with queues
//           (queue_traffic.hpp).
// Sends     publish_batch, answer_held, consume, … to queues; topology_request, release_owner to the vhost
// Ends      when its connection leaves this phase. If the session itself finds a reason for that, it reports it to the
//           connection, and the session ends as soon as the function that found the reason has returned.
// Threads   its connection's.
// Limits    requests without an answer, and publishes on their way: see the types of both; beyond them the socket is not read.
//           Transactions that were not committed: `transactions_max`; beyond it the channel is closed.
#pragma once

#include "broker/access_registry.hpp"
#include "broker/broker.hpp"
#include "broker/queues/vhost.hpp"
#include "broker/quota_registry.hpp"
#include "broker/schema_log.hpp"
#include "gateway/amqp091/channel.hpp"
#include "gateway/amqp091/frame.hpp"
#include "gateway/amqp091/handshake.hpp"
#include "gateway/amqp091/methods.hpp"
#include "gateway/amqp091/requests.hpp"
#include "gateway/amqp091/server_context.hpp"
#include "gateway/amqp091/wire.hpp"
#include "gateway/core/client_flow.hpp"
#include "gateway/core/client_permissions.hpp"
#include "gateway/core/client_report.hpp"
#include "gateway/core/queue_traffic.hpp"
#include "gateway/core/withheld_deliveries.hpp"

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
struct io_worker;
struct server_context;

class session {
public:
  session(connection& of, admission entered);
  session(const session&) = delete;
  session& operator=(const session&) = delete;

  // --- input ---

  // Before the frames of a chunk, which has new input or only what was left over.
  void begin_input(bool has_new);
  void on_frame(const frame& f);
  // After them. `yielded`: there is more, and it is the other connections' turn.
  void end_input(bool yielded);
  // False: publishes have to wait, and all input behind them.
  [[nodiscard]] bool may_read() const noexcept { return !traffic_.is_full() && !alarm_.blocks; }
  // The node has room for publishes, and it is this session's turn: for what stands in its input, it need not wait again.
  void begin_room(const publish_budget& of) noexcept;
  void end_room() noexcept { has_room_in_ = nullptr; }
  // The time of `connection::ask_quota_after` has passed.
  void on_quota_time() noexcept { quota_.is_timed = false; }

  // --- what others say ---

  void on(deliver& message);
  void on(const settled& message);
  void on(reply& message);
  void on(const consumer_cancelled& message);
  void on(const alarm_changed& message);
  // Applies the user's permissions anew if they may have changed.
  void follow_permissions() {
    if (server_.node.context().access->version() != permissions_.version()) [[unlikely]]
      look_at_permissions();
  }

  // --- output ---

  // Sends what was gathered for queues and the vhost.
  void send_gathered();
  void count_in_flight() { traffic_.count_in_flight(); }
  // All output has left for the socket.
  void grant_credit();
  // The other connections had their turn, for which a commit waited.
  void resume_commit();
  // The frames that `refuse_later` holds back go out now.
  void send_refusals();

  // --- the end ---

  // Ends everything. With `waits`, and if queues have to go with the connection, gives the token with which the vhost
  // answers when they are gone; else 0.
  request_token end(bool waits, std::string_view why);
  // Ends everything after an exception, which may have interrupted `end`, too. Publishes and acknowledgements that were not
  // sent to their queues yet are dropped, because they may be incomplete.
  void abandon(std::string_view why);
  [[nodiscard]] bool is_evicted_by(const broker::eviction& who) const;
  // The last look was `passed` milliseconds ago; 0: so lately that its rates still hold.
  void describe(client_report& to, std::int64_t passed) const;
  [[nodiscard]] const std::string& user() const noexcept { return terms_.user; }

private:
  using bytes = std::span<const std::byte>;

  // Functions that return bool without a word about it: true, the channel or at least the connection goes on; false, the
  // input waits, or the connection is being closed.

  // --- frames and channels: session.cpp ---
  bool on_method(std::uint16_t number, bytes payload);
  bool on_connection_method(const any_method& m);
  void on_close();
  bool on_new_secret(method_id about);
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
  void look_at_permissions();
  bool on(channel& c, const method::channel_flow& m);
  bool on(channel& c, const method::access_request& m);

  // --- requests: session.cpp ---
  // All that was published or answered before takes effect before the request.
  request& ask(channel& c, method_id about, bool no_wait, request_kind kind = request_kind::alone);
  bool ask_vhost(channel& c, method_id about, bool no_wait, decltype(topology_request::command) command);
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
  // The mailbox of a durable actor, which needs no declaring; null: this vhost has none of this name.
  [[nodiscard]] queue_ptr actor_named(std::string_view name) const;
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
  bool answer_now(channel& c, std::uint64_t tag, bool multiple, outcome how, method_id about);
  bool limit_channel(channel& c, std::uint16_t most);
  void on_fetched(channel& c, const request& r, const fetched& answer);
  void revoke_consumers();
  void on_revoked(consumer_id which);
  void end_consumer(channel& c, std::uint32_t index);
  void send_deliveries(const std::vector<delivery>& all);
  void withhold(deliver& message);
  // The consumer is about to end: the deliveries that are withheld from it go back.
  void return_withheld(consumer_id of);
  // The consumer's queue has a new port. False: it does not go on there.
  bool enter_again(channel& c, channel_holder& holder);
  void look_at_headers(const channel_holder& holder, const delivery& d, std::size_t size);

  // --- publishing: session_publish.cpp ---
  bool on(channel& c, const method::confirm_select& m);
  bool on_publish(channel& c, const method::basic_publish& m);
  bool on_content_header(channel& c, bytes payload);
  bool on_body(channel& c, bytes payload);
  void on_message(channel& c);
  // The exchange that the content in progress is published to; null when the client was refused.
  const exchange_state* exchange_of_content(channel& c);
  std::optional<refusal> may_publish(channel& c, const std::string& exchange) const;
  void forward(channel& c, const envelope_ptr& message, const std::vector<queue_ptr>& queues,
               const reply_route& replies, const std::shared_ptr<exchange_stats>& figures, bool mandatory,
               bool has_lease);
  // Null unless the last message went the same way.
  [[nodiscard]] const std::vector<queue_ptr>* known_route(const channel& c, const envelope& message) const;
  const std::vector<queue_ptr>& find_route(channel& c, const exchange_state& exchange,
                                           const envelope& message);
  [[nodiscard]] bool waits_for_room(publish_budget& of);
  [[nodiscard]] bool waits_for_quota();
  [[nodiscard]] bool waits_for_lease(const frame& f);
  [[nodiscard]] bool waits_for_queues() const;
  void send_blocked(std::string_view reason);
  void send_unblocked();
  void return_message(channel& c, const envelope& message);
  void confirm(channel& c);
  void count_publishes();
  void count_for_exchange();

  // --- events for those who listen: session_report.cpp ---
  void tell(std::string_view event) const;
  void tell(std::string_view event, const channel& c) const;
  void tell(std::string_view event, const channel& c, const channel_holder& consumer) const;
  // The queue remembers who left, and why.
  void tell_departure(const channel& c, const channel_holder& consumer, std::string_view why) const;
  // The client's counters for the flow meter. Call this only while the meter is on.
  client_flow& flow();

  // --- the firehose: session_trace.cpp ---
  [[nodiscard]] bool is_traced() const noexcept { return vhost_->is_traced.load(std::memory_order_relaxed); }
  void trace(const channel& c, const envelope& message, const std::string& key, field_table about);
  void trace_publish(const channel& c, const envelope& message, const std::vector<queue_ptr>& queues);
  void trace_delivery(const channel& c, const delivery& what, const std::string& queue);

  // --- transactions: session_transaction.cpp ---
  bool on(channel& c, const method::tx_select& m);
  bool on(channel& c, const method::tx_commit& m);
  bool on(channel& c, const method::tx_rollback& m);
  void hold(channel& c, const envelope_ptr& message, const std::vector<queue_ptr>& queues);
  void hold_for_transactions(std::int64_t change);
  bool hold_answer(channel& c, std::uint64_t tag, bool multiple, outcome how, method_id about);
  // Takes the commit as far as it goes now: as turn, limits and what the queues have settled allow.
  void go_on_with_commit();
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
  server_context& server_;
  io_worker& worker_;
  const connection_id id_;
  const connection_actor& self_;
  const std::string& peer_;
  buffer& out_;
  message_tracer& tracer_ = server_.node.context().tracer;
  flow_meter& flows_ = server_.node.context().flows;
  quota_registry& quotas_ = *server_.node.context().quotas;

  // the virtual host
  const client_terms terms_;
  const std::shared_ptr<vhost_port> vhost_;
  client_permissions permissions_;
  topology_ptr snapshot_;                  // while a chunk of input is handled
  lease_state lease_ = lease_state::held;  // the node's, just before `snapshot_` was taken

  queue_traffic traffic_;
  withheld_deliveries withheld_;
  std::unordered_map<std::uint16_t, std::unique_ptr<channel>> channels_;
  std::uint16_t closed_last_ = 0;  // a channel that the client closed, and cannot have heard of it
  buffer refusals_;                // frames that `refuse_later` holds back
  request_queue requests_;
  bool is_counted_ = true;                    // in the connection limits of its user and its virtual host
  bool has_exclusive_ = false;                // some queue may have to go with this connection
  std::vector<remember::passage_of> passed_;  // messages that exchanges with a history have to know
  std::uint64_t routed_ = 0;                  // messages that were not known to go where others went
  struct {
    std::uint64_t received = 0, with_confirm = 0, copies = 0, size_sum = 0;
    message_sizes sizes{};
    // Those to one exchange, one after another.
    std::shared_ptr<exchange_stats> exchange;
    std::uint64_t exchange_in = 0, exchange_out = 0, exchange_unwanted = 0;
  } uncounted_;                        // publishes of this chunk of input, which the figures do not have yet
  std::unique_ptr<client_flow> flow_;  // null until the flow meter is on for the first time

  // while publishes have to wait
  bool in_line_ = false;                         // among those who wait for room in the node
  const publish_budget* has_room_in_ = nullptr;  // after it has waited there
  // With an alarm, the next publish blocks the input [amqp 75].
  struct {
    bool is_on = false, blocks = false;
    bool is_sent = false;  // the client has heard of it
    std::string reason;
  } alarm_;
  struct {
    std::optional<quota_wait> wait;
    quota_turn turn;
    bool is_timed = false;
  } quota_;

  // transactions
  std::size_t transactions_size_ = 0;  // bytes that all channels' transactions hold
  channel* committing_ = nullptr;      // the last request is its tx.commit, and is not answered yet
  bool commit_scheduled_ = false;      // it goes on after the other connections had their turn
};

}  // namespace posthorn::amqp091
