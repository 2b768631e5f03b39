// The calls of durable actors that have arrived over HTTP, and wait. All share one publisher, one reply address and one
// timer. Confirms and replies are handled on the thread that sends them, such as the committer's.
//
// Ownership   shared; its actors refer to it weakly.
// Threads     any.
// Limits      each call holds an HTTP connection, and the server limits those.
#pragma once

#include "broker/broker.hpp"
#include "durable/requests/reply_receipts.hpp"
#include "management/views/actor_call.hpp"

#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <set>
#include <shared_mutex>
#include <string>
#include <unordered_map>
#include <variant>

namespace posthorn {

class open_calls : public std::enable_shared_from_this<open_calls> {
public:
  // The envelope is null if the call ends without a reply.
  using outcome = std::variant<envelope_ptr, refusal>;
  using completion = std::function<void(const outcome&)>;

  // `running` is the same for all calls. `done` is called once, on any thread.
  void start(broker& running, http::actor_call call, completion done);
  // No completion is called after this returns. The node must still be running.
  void close();

private:
  static constexpr std::int64_t never = INT64_MAX;

  struct open_call {
    completion done;  // null once it was called
    std::string actor, key;
    http::actor_call::end waits_for{};
    bool needs_receipt = false;
    bool is_confirmed = false, is_late = false;
    envelope_ptr reply{};
    std::int64_t deadline = never, due = never, poll_delay = 0;
  };
  using call_id = std::uint64_t;
  using call_map = std::unordered_map<call_id, open_call>;

  void open(broker& running);
  void post(queue_port& to, envelope_ptr message, call_id id);
  void post_poll(envelope_ptr poll);
  void send_receipts(std::int64_t due_by);

  void on_settled(const settled& confirms);
  void on_reply(const envelope_ptr& message);
  void on_tick();
  void ask_for_status(call_id id);
  void refuse(call_id id, refusal why);
  // Changes a call under the lock, unless it has ended, and completes it if it waits for nothing more.
  template <class Change>
  void update(call_id id, const Change& change);

  // The caller of these holds `mutex_`.
  [[nodiscard]] envelope_ptr poll_for(call_id id, const open_call& call) const;
  void set_due(call_id id, open_call& call, std::int64_t due);
  void arm(std::int64_t due);

  // fixed after `open`
  std::once_flag opened_;
  node_context* node_ = nullptr;
  connection_id id_{};
  std::string address_;
  connection_actor publisher_, timer_;

  // All work holds this lock in shared mode, perhaps several times, so that `close` can wait for it.
  std::shared_mutex working_;
  bool is_closed_ = false;

  // Numbers go up in each mailbox, so they are assigned and posted under this lock. It is taken before `mutex_`.
  std::mutex order_mutex_;
  std::uint64_t last_number_ = 0;

  std::mutex mutex_;  // guards what follows; is never held during a post, which may call back at once
  call_map calls_;
  std::unordered_map<std::uint64_t, call_id> unconfirmed_;  // by the number of the publish
  std::set<std::pair<std::int64_t, call_id>> due_;
  std::set<std::int64_t> ticks_;  // that are set
  reply_receipts receipts_;
};

}  // namespace posthorn
