// Finds a light client its next node: it tries one address after the other, on a thread of its own, so that deadlines pass on time
// meanwhile.
//
// Threads   belongs to the client's thread. `on_attempt_ended` runs on the other one.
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

// `refused`: an address or a file for TLS is wrong.
[[nodiscard]] result<std::vector<amqp_address>> addresses_in(const light_settings& settings);

class node_rotation {
public:
  using time_point = std::chrono::steady_clock::time_point;

  node_rotation(std::vector<amqp_address> addresses, std::function<void()> on_attempt_ended);
  ~node_rotation();
  node_rotation(const node_rotation&) = delete;
  node_rotation& operator=(const node_rotation&) = delete;

  // Begins an attempt if one is due. Null: none has succeeded yet.
  [[nodiscard]] std::unique_ptr<amqp_client> next_connection(time_point now);
  void on_lost(const error& why, time_point now);
  // Attempts and connections wait for one more second at most.
  void give_up() noexcept { ending_.wish(); }

  // "host:port" of the node that is connected, or is tried.
  [[nodiscard]] std::string current() const;
  [[nodiscard]] std::size_t count() const noexcept { return addresses_.size(); }
  [[nodiscard]] bool has_tried_all() const noexcept { return failures_in_row_ >= addresses_.size(); }
  // Says what each address has failed with. `refused`: a node has refused the login, or has a wrong certificate.
  [[nodiscard]] error why_none() const;
  // The error of the latest attempt or connection. Only valid while `has_tried_all` and there is no connection.
  [[nodiscard]] const error& last_failure() const;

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
