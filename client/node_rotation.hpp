// Connects a cluster client to its next node. It tries the addresses in order on its own thread, so that the
// client's deadlines still expire on time.
//
// Threads   belongs to the client's thread. `on_attempt_ended` runs on the connecting thread.
#pragma once

#include "client/amqp_client.hpp"
#include "client/light_settings.hpp"

#include <functional>
#include <future>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <vector>

namespace posthorn {

// Returns `refused` if an address or a TLS file is invalid.
[[nodiscard]] result<std::vector<amqp_address>> addresses_in(const light_settings& settings);

class node_rotation {
public:
  using time_point = std::chrono::steady_clock::time_point;

  node_rotation(std::vector<amqp_address> addresses, std::function<void()> on_attempt_ended);
  ~node_rotation();
  node_rotation(const node_rotation&) = delete;
  node_rotation& operator=(const node_rotation&) = delete;

  // Starts a connection attempt if one is due. Returns null until an attempt has succeeded.
  [[nodiscard]] std::unique_ptr<amqp_client> next_connection(time_point now);
  void on_lost(const error& why, time_point now);
  // After this call, attempts and connections block for at most one more second.
  void give_up() noexcept { ending_.wish(); }

  // "host:port" of the node that is connected or being tried.
  [[nodiscard]] std::string current() const;
  [[nodiscard]] std::size_t count() const noexcept { return addresses_.size(); }
  [[nodiscard]] bool has_tried_all() const noexcept { return failures_in_row_ >= addresses_.size(); }
  // Returns an error that lists the failure of each address. It is `refused` if a node has rejected the
  // login, or has an invalid certificate.
  [[nodiscard]] error why_none() const;

private:
  void go_on(const error& why, time_point now);

  interruption ending_;
  std::vector<amqp_address> addresses_;
  std::vector<std::optional<error>> failures_;  // of each address, since the last connection was made
  std::function<void()> on_attempt_ended_;
  std::size_t index_ = 0, failures_in_row_ = 0;
  time_point not_before_{}, connected_at_{};
  std::future<result<std::unique_ptr<amqp_client>>> attempt_;
  std::thread attempter_;
};

}  // namespace posthorn
