// One request from its arrival to its response, as a handler sees it.
//
// Lifetime  A call lives until it has responded or its connection has ended, and at least to the end of the current
//           handler or callback. No callback runs later, so callbacks may capture the call by reference.
// Order     Except for Produce after Produce, a request begins when all earlier ones have responded.
// Threads   one I/O thread. Other threads use the result of `later`.
#pragma once

#include "gateway/core/connection.hpp"
#include "gateway/kafka/messages.hpp"

#include <chrono>
#include <functional>
#include <list>
#include <memory>
#include <string>
#include <utility>

namespace posthorn::kafka {

class call;
struct hub;
struct settings;

// Identifies the client of a request.
struct call_origin {
  std::string user{}, host{};
  std::shared_ptr<vhost_port> vhost{};  // null before the login
  // Both are null if the access registry has the user's permissions.
  identity_ptr external{};
  vhost_permissions_ptr granted{};
  std::uint64_t connection = 0;  // It is random, and tells the connections of a client apart on all nodes.
};

// Reaches a call from any thread, also after it has ended.
struct call_handle {
  std::weak_ptr<call> target;
  std::shared_ptr<gateway::io_mailbox> mailbox;

  // Runs `work` later on the call's thread, unless the call has responded or ended.
  void post(std::function<void()> work) const;
};

// A client's session, or the part of this node that serves the requests of other nodes.
class call_owner {
public:
  call_owner() = default;
  virtual ~call_owner() = default;
  call_owner(const call_owner&) = delete;
  call_owner& operator=(const call_owner&) = delete;

  // Returns the buffer to which the call appends its whole response. `on_response` follows at once.
  [[nodiscard]] virtual std::string& buffer_for(call& done) = 0;
  virtual void on_response(call& done) = 0;
};

class call : public std::enable_shared_from_this<call> {
public:
  call(hub& shared, gateway::io_worker& worker, call_owner& owner, gateway::connection* client,
       request_header header, call_origin origin);
  ~call();
  call(const call&) = delete;
  call& operator=(const call&) = delete;

  [[nodiscard]] const request_header& header() const noexcept { return header_; }
  [[nodiscard]] std::int16_t version() const noexcept { return header_.version; }
  [[nodiscard]] const std::string& client_id() const noexcept { return header_.client_id; }
  // The client's IP address.
  [[nodiscard]] const std::string& client_host() const noexcept { return origin_.host; }
  [[nodiscard]] const std::string& user() const noexcept { return origin_.user; }
  [[nodiscard]] const identity_ptr& external() const noexcept { return origin_.external; }
  [[nodiscard]] std::uint64_t connection_number() const noexcept { return origin_.connection; }
  // Null for a request that another node has forwarded.
  [[nodiscard]] gateway::connection* connection() const noexcept { return client_; }
  [[nodiscard]] hub& shared() const noexcept { return hub_; }
  [[nodiscard]] broker& node() const noexcept;
  [[nodiscard]] const settings& config() const noexcept;
  [[nodiscard]] vhost_port& vhost() const noexcept { return *origin_.vhost; }
  // The current topology. The reference is valid until the handler or callback returns.
  [[nodiscard]] const topology& snapshot();
  // Returns false if the snapshot may lack a change that another node has confirmed.
  [[nodiscard]] bool is_current();

  // These use the user's current permissions.
  [[nodiscard]] bool may(permission which, std::string_view topic);
  [[nodiscard]] bool may_describe(std::string_view topic);
  [[nodiscard]] bool may_use_group(std::string_view group);

  // Only the first response counts.
  template <class Response>
  void respond(Response response) {
    expects(Response::api == header_.api->key, "a response belongs to its request");
    if constexpr (requires { response.throttle_time_ms; }) response.throttle_time_ms = throttle_time_ms_;
    write_response([&response](wire& out) { transfer(out, response); });
  }
  // Ends a request that gets no response.
  void finish();
  [[nodiscard]] bool is_finished() const noexcept { return is_finished_; }
  void set_throttle_time(std::int32_t milliseconds) noexcept { throttle_time_ms_ = milliseconds; }

  [[nodiscard]] call_handle handle() { return {weak_from_this(), worker_.mailbox}; }
  // Returns a callback for any thread, which runs `then(Value)` later on the call's thread.
  template <class Value>
  [[nodiscard]] std::function<void(Value)> later(std::function<void(Value)> then) {
    return [to = handle(), then = std::move(then)](Value value) {
      to.post([then, value = std::move(value)]() mutable { then(std::move(value)); });
    };
  }
  // Runs `work` after `delay`, unless the call has responded by then.
  void after(std::chrono::milliseconds delay, std::function<void()> work);
  // Sends a command to the virtual host without checking permissions. `then` runs later, and gets null on success.
  // A forwarded request cannot use this.
  void change_topology(gateway::topology_command command, std::function<void(const refusal*)> then);
  // Makes an object that lives as long as the call, and so ends on its thread.
  template <class State, class... Arguments>
  State& keep(Arguments&&... arguments) {
    auto made = std::make_shared<State>(std::forward<Arguments>(arguments)...);
    kept_.push_back(made);
    return *made;
  }

  // Runs a handler or callback now. The caller holds a shared_ptr.
  void run(const std::function<void()>& work);

private:
  void write_response(const std::function<void(wire&)>& body);

  hub& hub_;
  gateway::io_worker& worker_;
  call_owner& owner_;
  gateway::connection* const client_;
  const request_header header_;
  const call_origin origin_;

  // Both are null between callbacks.
  topology_ptr snapshot_;
  std::shared_ptr<const vhost_permissions> permissions_;
  bool is_current_ = true, is_finished_ = false;
  std::int32_t throttle_time_ms_ = 0;
  std::list<boost::asio::steady_timer> timers_;
  std::vector<std::shared_ptr<void>> kept_;
};

}  // namespace posthorn::kafka
