// What a client does with the broker, in any protocol. Permissions, limits, alarms, quotas, tracing and metrics apply here.
//
//   log_in --> open --> admit, route, forward / consume, answer / request / hold, commit --> the connection ends
//
// Callbacks  A callback runs in a later event of the connection, never inside the call that took it, and not after the
//            connection began to close. So it may capture the protocol's `this`. A function that returns a refusal has done
//            nothing, and drops its callback.
// Order      Publishes and answers take effect before later requests. Requests to the virtual host take effect in order. For
//            any other order, such as a publish after a declare, the protocol stalls its input until the callback.
// Limits     The protocol limits its open requests and its consumers. queue_traffic.hpp limits publishes and deliveries.
// Memory     The state for publishing, consuming and requests is allocated on first use.
// Threads    its connection's, within an event.
#pragma once

#include "access/account_name.hpp"
#include "broker/broker.hpp"
#include "broker/interfaces/metadata_log.hpp"
#include "gateway/core/client_permissions.hpp"
#include "gateway/core/protocol.hpp"
#include "gateway/core/session_channel.hpp"
#include "gateway/core/transaction.hpp"
#include "mailbox/message/properties.hpp"
#include "mailbox/queue/kept_letter.hpp"

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

namespace posthorn::gateway {

struct running_commit;

enum class login_by : std::uint8_t {
  password,
  certificate,  // As `connection::certificate_user`.
  anonymous,    // As the server's `anonymous_login_user`, from loopback only.
  malformed,    // Always refused, and logged like a wrong password.
  verified,     // The protocol vouches for a local user. The user guest is still limited to loopback.
};

struct login_request {
  login_by by = login_by::password;
  std::string user{}, password{};
  std::string mechanism{};  // For reports. If empty: PLAIN, EXTERNAL or ANONYMOUS.
};

struct open_request {
  std::string vhost;
  std::string protocol;          // With its version: "MQTT 5.0". Reports add "Web " for a WebSocket.
  std::string client_id{};       // For reports. In MQTT, also {client_id} in topic permissions.
  std::string properties{};      // What the client says of itself: a field table, encoded without its length.
  bool needs_this_node = false;  // No other node can serve the client, so a busy node accepts it.
};

struct open_refusal {
  enum class kind : std::uint8_t {
    unavailable,  // The node is a standby.
    no_vhost,
    access_refused,
    use_another_node,  // The node is drained, fenced or busy.
    limit_reached,     // Of the user, the virtual host or the protocol.
  };
  kind why;
  std::string text;
};

// Whether the user's permissions apply to an operation.
enum class checked : bool { no, yes };

struct consumer_request {
  std::string tag;             // Not empty. The session does not require it to be unique.
  std::string arguments{};     // As in AMQP's basic.consume: a field table, encoded without its length.
  std::uint16_t prefetch = 0;  // 0: no limit
  bool no_ack = false, exclusive = false;
  checked check = checked::yes;  // With `no`, the consumer also survives a change of permissions.
  // The consumer gets only as many messages as `grant` allows, and none at first. It needs no prefetch, and may read a
  // stream with `no_ack`. A browser always has `no_ack`, and waits for new messages instead of ending.
  bool uses_credit = false;
};

using topology_command = decltype(topology_request::command);
// `reply::what` holds a `refusal` if the request failed.
using reply_handler = std::function<void(reply&)>;

// The slow path of `properties_for`.
[[nodiscard]] bytes rewritten_properties(const channel_holder& consumer, const delivery& what,
                                         std::optional<std::string>& changed);

// Returns the properties as a consumer sees them: without BCC, and with the delivery count or the stream offset. If they
// differ from the envelope's, `changed` holds them.
[[nodiscard]] inline bytes properties_for(const channel_holder& consumer, const delivery& what,
                                          std::optional<std::string>& changed) {
  const auto properties = what.message->properties();
  if (!has_headers(properties) && (what.returns == 0 || !consumer.counts) && !consumer.tells_offsets)
      [[likely]]
    return properties;
  return rewritten_properties(consumer, what, changed);
}

class broker_session {
public:
  explicit broker_session(connection& of);
  ~broker_session();
  broker_session(const broker_session&) = delete;
  broker_session& operator=(const broker_session&) = delete;

  // --- login: broker_session.cpp ---

  // Checks, counts and logs a login. The protocol stalls its input until the verdict.
  void log_in(login_request request, std::function<void(broker::login)> then);
  // Opens a virtual host after an accepted login, and cancels the login deadline. The caller logs a refusal.
  [[nodiscard]] std::optional<open_refusal> open(open_request request);
  [[nodiscard]] bool is_logged_in() const noexcept { return is_logged_in_; }
  [[nodiscard]] bool is_open() const noexcept { return is_open_; }
  [[nodiscard]] const std::string& user() const noexcept { return user_; }
  // The flow map shows the client under this name.
  [[nodiscard]] const std::string& flow_name() const noexcept { return flow_name_; }
  // Null for a local user.
  [[nodiscard]] const identity_ptr& external() const noexcept { return external_; }
  // The key of what is counted or stored for each user.
  [[nodiscard]] std::string account() const { return account_name(user_, external_.get()); }

  // --- tokens: broker_session_token.cpp ---

  [[nodiscard]] bool has_token() const noexcept;
  // The time until the token expires, at least 0; nullopt if the login does not expire.
  [[nodiscard]] std::optional<std::chrono::milliseconds> time_left() const;
  // Replaces the token of an open session by another of the same user, and applies its permissions. The protocol stalls
  // its input until `then`, and closes the connection after a refusal. `then` does not run if the session has ended.
  void renew_token(std::string token, std::function<void(const std::optional<open_refusal>&)> then);

  // Everything below needs an open session.

  [[nodiscard]] const std::string& client_id() const noexcept { return client_id_; }
  [[nodiscard]] const std::shared_ptr<vhost_port>& vhost() const noexcept { return vhost_; }
  [[nodiscard]] const client_permissions& permissions() const noexcept { return *permissions_; }
  // The topology. The reference is valid until the protocol returns to the core.
  [[nodiscard]] const topology& snapshot() {
    if (!snapshot_) [[unlikely]]
      take_snapshot();
    return *snapshot_;
  }
  // The node's lease on the cluster's metadata, just before `snapshot` was taken.
  [[nodiscard]] lease_state lease() {
    (void)snapshot();
    return lease_;
  }
  // Ask this in `on_input` before a frame that depends on the topology. True: the input is stalled.
  [[nodiscard]] bool waits_for_lease();

  // --- channels ---

  // The only channel of a protocol without channels. It is opened on first use.
  [[nodiscard]] session_channel& channel();
  // The protocol owns any other channel, and keeps it in place until it is closed or the protocol is destroyed.
  void open_channel(session_channel& c);
  // Ends its consumers and requeues what they hold.
  void close_channel(session_channel& c, std::string_view why);
  // The node has failed the client's work. If the client gives up now, its deliveries do not count as failed.
  void excuse_deliveries();
  // The same, if the refusal says that something is unavailable.
  void note_refusal(const refusal& why);
  // The connection has broken, which any of its deliveries may have caused.
  void blame_prefetched();

  // --- publishing: broker_session_publish.cpp ---

  // Ask this in `on_input` before each publish. False: an alarm, the memory budget, a quota or the lease has stalled the
  // input, so leave the frame unconsumed. True uses up one message of a rate quota.
  [[nodiscard]] bool admit();
  // These three are for a protocol in which some messages pass an alarm. The first returns the alarm's reason, or an empty
  // string. The second takes the place of `admit`. The third reports the client as blocked, but does not stall its input.
  [[nodiscard]] const std::string& alarm();
  [[nodiscard]] bool admit_despite_alarm();
  void defer_for_alarm();
  // For a protocol that grants credit to publishers: returns how many of `wanted` messages it may grant now. That is 0
  // under an alarm, a blocking quota or backpressure, and `protocol::on_grantable` then follows. It never stalls.
  [[nodiscard]] std::uint32_t grantable(std::uint32_t wanted);
  // Returns true while an alarm or a quota blocks publishers.
  [[nodiscard]] bool is_blocked();
  // Takes the place of `admit` for a publish within granted credit. It admits the publish while `is_blocked`, so the
  // protocol has to limit how many bytes it accepts then.
  [[nodiscard]] bool admit_granted();
  // Reserves memory for a large body that arrives in many chunks. Nothing: the input is stalled.
  [[nodiscard]] std::optional<publish_budget::share> admit_upload(std::size_t size);
  // For a protocol that counts its publishes in the node's budget itself, and has `in_flight` bytes there. True: the input
  // is stalled.
  [[nodiscard]] bool waits_for_budget(std::size_t in_flight) {
    return waits_for_room(node_.publishes, in_flight);
  }
  // Checks the size of the body, `expiration` and `user-id`. The properties are well-formed.
  [[nodiscard]] std::optional<refusal> check_message(bytes properties, std::uint64_t body_size) const;
  // Checks that the exchange exists and that the client may publish to it. `route` includes this.
  [[nodiscard]] std::optional<refusal> check_exchange(session_channel& c, std::string_view name);
  // Checks permissions and leaves the message's queues in `c.route.queues`, which the caller must not change.
  // It may replace a message for an actor with a copy that has one more header.
  [[nodiscard]] std::optional<refusal> route(session_channel& c, envelope_ptr& message) {
    return route(c, message, message->routing_key());
  }
  // The same by another routing key, of any length.
  [[nodiscard]] std::optional<refusal> route(session_channel& c, envelope_ptr& message, std::string_view key);
  // The same for a message that cannot be replaced: see `send_rights::check`.
  [[nodiscard]] std::optional<refusal> route(session_channel& c, const envelope_ptr& message) {
    return route(c, message, message->routing_key());
  }
  [[nodiscard]] std::optional<refusal> route(session_channel& c, const envelope_ptr& message,
                                             std::string_view key);
  // Counts, traces and sends the message that was routed last, to `c.route.queues` or a selection of them. Returns its number
  // on the channel, counted from 1. `protocol::on_settled` follows after this call, also if there is no queue. Move the
  // message in: one for several queues is copied if it has another owner.
  std::uint64_t forward(session_channel& c, envelope_ptr message, const std::vector<queue_ptr>& queues,
                        bool mandatory = false);
  // Sends a message that its queue has rejected to the queue of kept messages, for a protocol that cannot tell its client.
  // Returns its number, like `forward`.
  std::uint64_t keep_refused(session_channel& c, const envelope_ptr& message);
  // Takes the place of `route` and `forward` for a message to `parcel_exchange`: broker_session_links.cpp.
  [[nodiscard]] std::optional<refusal> forward_parcel(session_channel& c, const envelope& message);
  // Only counts and traces the message that was routed last, because something else takes it to `queues`.
  void count_publish(session_channel& c, const envelope& message, const std::vector<queue_ptr>& queues);
  // Calls `protocol::on_settled` now if there is progress, instead of at the end of the event.
  void report_settled(session_channel& c);

  // --- requests: broker_session_requests.cpp ---

  // Declares, binds or unbinds, or deletes an exchange. It fills in `by`. Exclusive queues end with the session.
  [[nodiscard]] std::optional<refusal> request(topology_command command, reply_handler then,
                                               checked check = checked::yes);
  // Deleting a queue that does not exist succeeds.
  [[nodiscard]] std::optional<refusal> delete_queue(std::string_view name, reply_handler then,
                                                    checked check = checked::yes);
  // Finds a queue or a durable actor's mailbox. It checks exclusive ownership, but no permission.
  [[nodiscard]] std::variant<queue_ptr, refusal> find_queue(std::string_view name);
  // Replies when the queue has durably erased the messages that were acknowledged so far.
  void await_erased(const queue_ptr& queue, reply_handler then);
  // Returns the token for any other request, which the caller posts with `connection::self`. `then` may be null.
  [[nodiscard]] request_token expect_reply(reply_handler then);
  [[nodiscard]] bool has_exclusive_queues() const noexcept { return has_exclusive_; }
  // Deletes them now, instead of at the end. Unless `token` is 0, a reply follows.
  void delete_exclusive_queues(request_token token);

  // --- consuming: broker_session_consumers.cpp ---

  // Starts a consumer, which survives a failover. `then` runs before its first delivery; after a refusal there, it is gone.
  [[nodiscard]] std::variant<consumer_id, refusal> consume(session_channel& c, std::string_view queue,
                                                           consumer_request wanted, reply_handler then);
  // The two steps of `consume` after the permission was checked and the queue was found.
  [[nodiscard]] std::optional<refusal> check_consumer(const queue_ptr& queue,
                                                      const consumer_request& wanted) const;
  consumer_id start_consumer(session_channel& c, const queue_ptr& queue, consumer_request wanted,
                             reply_handler then);
  // Deliveries may arrive until `then` runs. Those that the consumer holds stay unacknowledged until they are answered.
  void cancel(consumer_id consumer, reply_handler then);
  // Answers one delivery or, with `multiple`, all of the channel up to it. Returns false if the tag is not outstanding.
  [[nodiscard]] bool answer(session_channel& c, std::uint64_t tag, bool multiple, outcome how);
  // Answers one delivery, and modifies its message unless `change` is null. The protocol has checked the annotations.
  [[nodiscard]] bool answer(session_channel& c, std::uint64_t tag, outcome how,
                            const modification_ptr& change);
  // Starts the channel's only consumer of direct replies, with `no_ack`. Its address is `c.replies->address`. It ends
  // within `cancel` or `close_channel`.
  consumer_id consume_replies(session_channel& c, std::string tag, bool uses_credit = false);
  // Ends it, and drops the replies that are on their way.
  void stop_replies(session_channel& c);
  // Returns a delivery as this user may see it: see broker/publishing/hidden_failures.hpp.
  [[nodiscard]] delivery shown_to_user(delivery what) const;
  // Counts and traces a message that the holder at `index` has fetched, and returns its tag.
  std::uint64_t enter_fetched(session_channel& c, std::uint32_t index, const delivery& what);
  // Counts and traces a delivery that came from no queue. Traces and the flow map show `source` as its queue.
  void count_delivery(const envelope_ptr& message, std::string_view source);

  // --- message credit: broker_session_credit.cpp ---

  // From now on, `protocol::on_delivery` is called up to `count` times for the consumer. This replaces its earlier
  // grant, including a report that is still due. It may be called as soon as `consume` has returned.
  void grant(consumer_id consumer, std::uint32_t count, bool drains = false, bool wants_report = false);
  // While a channel is paused, each of its consumers gets at most one more window of bytes (queue_traffic.hpp).
  void pause_deliveries(session_channel& c, bool is_paused);

  // --- transactions: broker_session_transaction.cpp and broker_session_commit.cpp ---
  // The protocol owns any number of transactions, each on one channel. It commits or rolls back one before destroying it,
  // unless the connection is ending.

  // Adds the message that was routed last, in place of `forward`. Refuses it if transactions hold too much memory.
  [[nodiscard]] std::optional<refusal> hold(transaction& tx, session_channel& c, envelope_ptr message,
                                            bool mandatory = false);
  // Starts the transaction's age, unless it has one. The functions here do that, except for the static one.
  void note_work(transaction& tx) const;
  // In place of `answer`. Use `multiple` only if the channel has no other transaction.
  [[nodiscard]] static bool hold_answer(transaction& tx, session_channel& c, std::uint64_t tag, bool multiple,
                                        outcome how);
  // Refuses an unknown tag, and a modification for which transactions have no memory left.
  [[nodiscard]] std::optional<refusal> hold_answer(transaction& tx, session_channel& c, std::uint64_t tag,
                                                   outcome how, modification_ptr change);
  // Drops the publishes, and makes the deliveries outstanding again. It also abandons a commit, without its callback.
  void rollback(transaction& tx, session_channel& c);
  // Commits one transaction, which has at most one share on each channel. The protocol handles no input of these
  // channels until `then`, which finds the shares empty and may destroy them. The publishes take numbers on their
  // channels. Closing one of the channels abandons the commit.
  void commit(std::vector<transaction_share> shares, commit_handler then);
  // The same for one channel. `then` gets `done` or a refusal, and may be null.
  void commit(transaction& tx, session_channel& c, reply_handler then);
  // The protocol calls this for a commit that it ends without calling `commit`.
  void count_commit(commit_report::status how);
  [[nodiscard]] bool has_commits() const noexcept { return has_commits_; }

  // --- for the connection, and for features that only one protocol has ---

  [[nodiscard]] queue_traffic& traffic();
  // Sends what was gathered for queues and the virtual host.
  void send_gathered();
  // Reads the user's permissions again if they may have changed.
  void follow_permissions();
  // Closes all channels, deletes the exclusive queues and leaves the connection limits. It may be called again.
  void end(std::string_view why);
  // The same after an exception. What was gathered is dropped, because it may be incomplete.
  void abandon(std::string_view why);
  void drop_gathered() noexcept;

  void on(deliver& message);
  void on(const settled& message);
  void on(reply& message);
  void on(const consumer_cancelled& message);
  void on(const alarm_changed& message);
  void take_snapshot();
  void forget_snapshot() noexcept { snapshot_.reset(); }
  // `yielded`: more input follows after the other connections had their turn. Returns true if it called the protocol.
  bool finish_event(bool yielded);
  // All output has left for the socket.
  void grant_credit();
  [[nodiscard]] bool may_read() const noexcept;
  [[nodiscard]] bool is_evicted_by(const broker::eviction& who) const;
  // The last report was `passed` milliseconds ago; 0: so lately that its rates still hold.
  void describe(client_report& to, std::int64_t passed);

private:
  struct activity;

  activity& active() {
    if (!active_) [[unlikely]]
      start_activity();
    return *active_;
  }
  void start_activity();
  [[nodiscard]] login_origin origin() const;
  void on_verdict(const broker::login_result& login);
  void reload_permissions();
  [[nodiscard]] std::optional<open_refusal> on_renewal(const broker::login_result& login);
  void watch_expiry();
  [[nodiscard]] std::optional<open_refusal> enter_limits(const open_request& request,
                                                         const vhost_limits& limits);
  void reply_later(reply_handler then, reply message = {});

  [[nodiscard]] bool admit_slowly();
  [[nodiscard]] bool waits_for_room(publish_budget& of, std::size_t other_in_flight = 0);
  [[nodiscard]] bool waits_for_quota();
  [[nodiscard]] bool waits_for_queues() const;
  [[nodiscard]] bool has_little_in_flight(std::size_t other_in_flight) const;
  void retry_after(std::chrono::nanoseconds delay);
  void note_rejections(const settled& message);
  void stall_for(std::chrono::nanoseconds delay);
  void set_blocked(std::string_view reason);
  [[nodiscard]] std::variant<const exchange_state*, refusal> exchange_for(session_channel& c,
                                                                          std::string_view name);
  [[nodiscard]] std::optional<refusal> find_route(session_channel& c, envelope_ptr& message,
                                                  std::string_view key);
  [[nodiscard]] std::string_view link_queue() const noexcept;
  [[nodiscard]] std::optional<refusal> route_to_link_queue(session_channel& c, const envelope& message);
  [[nodiscard]] std::optional<refusal> check_link_message(std::string_view exchange, std::string_view key,
                                                          bytes properties);
  std::uint64_t send_publish(session_channel& c, const envelope_ptr& message,
                             const std::vector<queue_ptr>& queues, const reply_route& replies);
  // Returns true if a message without a queue goes to the queue of kept messages.
  [[nodiscard]] bool keeps_unroutable(const envelope& message, bool mandatory, bool has_lease) const noexcept;
  std::uint64_t send_to_keeper(session_channel& c, const envelope_ptr& message, keep_reason reason);
  void on_unroutable(session_channel& c, const envelope& message, bool mandatory, bool has_lease);

  void send_deliveries(const std::vector<delivery>& all);
  void trace_delivery(const session_channel& c, const channel_holder& holder, const delivery& what);
  void flush_queueless_deliveries();
  void withhold(deliver& message);
  void stop_consuming(consumer_id consumer);
  void end_consumer(consumer_id consumer, consumer_end why);
  bool enter_again(session_channel& c, channel_holder& holder);
  void revoke_consumers();
  void count_answers(session_channel& c, std::size_t count, outcome how);

  [[nodiscard]] bool spend_credit(session_channel& c, std::uint32_t index, const delivery& what);
  void return_unsent(const delivery& what);
  void on_consumer_started(consumer_id consumer);
  void on_credit_report(const credit_report& report);
  void schedule_grant(const channel_holder& holder);
  void send_grant(consumer_id consumer);
  [[nodiscard]] bool finish_credit();

  [[nodiscard]] std::optional<refusal> reserve_held(std::size_t size);
  void count_held(std::int64_t change);
  void discard(transaction& tx, session_channel& c);
  [[nodiscard]] bool is_too_old(const transaction& tx) const;
  void watch_transaction_ages();

  void continue_commits();
  void continue_commit(running_commit& run, bool may_reply = true);
  void schedule_commit(running_commit& run);
  void remove_commit(running_commit& run);
  void abandon_commits(const session_channel& c, const transaction* only = nullptr);
  void start_commit(running_commit& run);
  void collect_commit(running_commit& run);
  [[nodiscard]] bool collect_publishes(running_commit& run, transaction& tx);
  [[nodiscard]] bool collect_answers(running_commit& run, transaction& tx, session_channel& c);
  void finish_commit(running_commit& run, bool may_reply);
  void commit_publishes(transaction& tx, session_channel& c);
  void commit_answers(running_commit& run, transaction& tx, session_channel& c);

  [[nodiscard]] client_identity identity() const;
  [[nodiscard]] std::string protocol_name() const;
  void describe_channels(client_report& to, std::int64_t passed);
  void announce_connection(std::string_view event) const;
  void announce_consumer(std::string_view event, const session_channel& c,
                         const channel_holder& consumer) const;
  void announce_departure(const session_channel& c, const channel_holder& consumer,
                          std::string_view why) const;

  connection& connection_;
  node_context& node_;

  // fixed once the session is open
  std::string user_, mechanism_, protocol_, client_id_, properties_;
  std::string flow_name_;
  std::shared_ptr<vhost_port> vhost_;

  identity_ptr external_;
  // When the next check for the token's expiry is due.
  std::chrono::steady_clock::time_point expiry_check_ = std::chrono::steady_clock::time_point::max();
  std::optional<client_permissions> permissions_;
  topology_ptr snapshot_;  // null between events
  lease_state lease_ = lease_state::held;
  bool is_logged_in_ = false, is_open_ = false;
  bool has_exclusive_ = false;  // some queue may have to go with this connection
  bool is_retry_timed_ = false, has_commits_ = false;
  std::uint32_t queueless_deliveries_ = 0;  // The metrics do not have these yet.
  std::string queueless_source_;            // Set only while the flow meter is on.
  std::uint64_t queueless_total_ = 0, queueless_reported_ = 0;
  double queueless_rate_ = 0;
  std::unique_ptr<activity> active_;
};

}  // namespace posthorn::gateway
