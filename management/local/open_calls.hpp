// The calls of durable actors that have arrived over HTTP, and wait. All share one publisher, one reply address and one
// timer. Confirms and replies are handled on the thread that sends them, such as the committer's.
//
// Ownership   shared; its actors refer to it weakly.
// Threads     any.
// Limits      each call holds an HTTP connection, and the server limits those.
#pragma once

#include "broker/broker.hpp"
#include "durable/requests/call_table.hpp"
#include "durable/requests/request_port.hpp"
#include "management/views/actor_call.hpp"

#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <shared_mutex>
#include <string>
#include <variant>

namespace posthorn {

struct routed_publish;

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
  struct open_call {
    completion done;
    std::string actor, key;
    bool needs_receipt = false;
  };
  using call_id = std::uint64_t;

  void open(broker& running);
  void send(call_id id, call_goal goal, routed_publish routed);
  void send_poll(const envelope_ptr& poll);
  void send_receipts(std::int64_t due_by);

  void on_settled(const settled& confirms);
  void on_reply(const envelope_ptr& message);
  void on_tick();
  void ask_for_status(call_id id);
  void refuse(call_id id, refusal why);

  // The caller of these holds `mutex_`.
  [[nodiscard]] envelope_ptr poll_for(call_id id, const open_call& call) const;
  void arm(std::int64_t now);

  // fixed after `open`
  std::once_flag opened_;
  node_context* node_ = nullptr;
  std::unique_ptr<request_port> port_;
  connection_actor timer_;

  // All work holds this lock in shared mode, perhaps several times, so that `close` can wait for it.
  std::shared_mutex working_;
  bool is_closed_ = false;

  std::mutex mutex_;  // guards what follows; is never held during a post, which may call back at once
  call_table<open_call> calls_;
};

}  // namespace posthorn
