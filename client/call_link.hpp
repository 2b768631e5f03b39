// Carries the calls of a `service_client` to one of its nodes.
//
// Threads   any. One thread of its own has the connection. A second one ends calls on time, because the first may
//           block in a login. A completion runs on any of these threads, and must not block or throw.
#pragma once

#include "client/client_calls.hpp"
#include "client/worker_login.hpp"

#include <condition_variable>
#include <mutex>
#include <thread>

namespace posthorn::workers {

class call_link {
public:
  // Returns `refused` for an invalid setting or login, and `unreachable` if no node answers in time.
  [[nodiscard]] static result<std::shared_ptr<call_link>> connect(const client_settings& settings);
  explicit call_link(const client_settings& settings);
  ~call_link() { close(); }
  call_link(const call_link&) = delete;
  call_link& operator=(const call_link&) = delete;

  // These three are those of `client_calls`.
  std::int64_t add(client_call next);
  void cancel(std::int64_t id);
  [[nodiscard]] std::string why_waiting(std::int64_t id);
  // Returns an idempotency key that no other call has.
  [[nodiscard]] std::string new_key();
  // Ends the open calls, and waits for both threads.
  void close();

  const std::vector<hook> hooks;

private:
  class loop;

  // Runs `step` under the lock, and then the completions of the calls that it has ended.
  template <class Step>
  void change(const Step& step);
  void keep_connection(const std::vector<node_url>& urls);
  void keep_time();

  const worker_settings login_;
  interruption ending_;
  std::mutex mutex_;  // guards the next two
  client_calls calls_;
  bool was_welcomed_ = false;
  std::condition_variable changed_;
  std::once_flag joined_;
  std::thread connection_thread_, timer_thread_;
};

}  // namespace posthorn::workers
