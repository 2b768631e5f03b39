// One connection of a C++ worker or client to a node. It sends heartbeats, and notices a silent node.
//
// Threads   belongs to one thread. Any thread may add to its outbox.
// Errors    those of `worker_socket`.
#pragma once

#include "client/worker_outbox.hpp"
#include "client/worker_socket.hpp"

namespace posthorn::workers {

class node_connection {
public:
  using clock = std::chrono::steady_clock;
  // A stop is noticed within the idle interval. An item waits for others for at most the busy one.
  static constexpr std::chrono::milliseconds idle_interval{50}, busy_interval{1};

  explicit node_connection(const node_url& url) : origin{url.origin()} {}

  // Begins the wait for the `welcome`.
  void greet(const item& hello);
  // These two throw `invalid_item`.
  void on_welcome(const fields& welcome);
  // Returns true if the task has lowered the longest silence of the node.
  bool lower_silence_max(const fields& task);
  // Sends the outbox, and waits for up to one interval. Returns true if the socket has received input.
  [[nodiscard]] result<bool> send_and_receive(bool is_busy);
  // Moves the outbox to the socket.
  void add_output(bool returns_soon);

  // The connection counts as lost from then on, whatever its socket still holds.
  [[nodiscard]] clock::time_point deadline() const;
  [[nodiscard]] clock::time_point polled_at() const noexcept { return polled_at_; }
  [[nodiscard]] bool is_welcomed() const noexcept { return is_welcomed_; }

  const std::string origin;
  const std::shared_ptr<worker_outbox> outbox = std::make_shared<worker_outbox>();
  worker_socket socket;

private:
  [[nodiscard]] result<void> check_silence(clock::time_point now) const;

  bool is_welcomed_ = false;
  // The longest silence of the node, which a task may lower, and that of this process. 0: no limit.
  std::chrono::milliseconds silence_max_{30'000}, own_silence_max_{0};
  clock::time_point heard_at_ = clock::now(), sent_at_ = heard_at_, polled_at_ = heard_at_;
  // The longest time between two reads since the socket was last empty. Its input may have waited that long,
  // so `heard_at_` is earlier by this time.
  clock::duration pause_max_{};
};

}  // namespace posthorn::workers
