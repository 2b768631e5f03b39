// One connection of a test to a simulated node. It serves or calls, like a gateway's, but needs no login.
//
// Ownership   it must be destroyed before its node stops.
// Threads     the test server's.
#pragma once

#include "durable/workers/dispatcher/worker_hub.hpp"
#include "node/test_server/test_calls.hpp"

#include <list>

namespace posthorn::test_server {

class test_connection {
public:
  using sender = std::function<void(workers::item)>;

  test_connection(simulated_nodes& nodes, std::size_t place, sender send);
  ~test_connection() { close(/*is_to_blame=*/false); }
  test_connection(const test_connection&) = delete;
  test_connection& operator=(const test_connection&) = delete;

  void receive(workers::item next);
  // Sends the replies that are ready.
  void poll();
  void close(bool is_to_blame);
  // Sends an `error`, and closes.
  void fail(std::string_view why, bool may_retry);

  [[nodiscard]] std::size_t place() const noexcept { return place_; }
  [[nodiscard]] bool is_closed() const noexcept { return is_closed_; }

private:
  struct registration {
    workers::worker_info info;
    bool becomes_current = false;
    std::optional<result<void>> outcome{};
  };

  void on_hello(const running_node& node, const workers::item& hello);
  void on_call(const running_node& node, const workers::item& call);
  void on_registered(const running_node& node);

  simulated_nodes& nodes_;
  const std::size_t place_;
  const sender send_;
  std::shared_ptr<registration> registering_;
  std::shared_ptr<workers::worker_hub> hub_;  // null unless it serves
  workers::worker_id worker_ = 0;
  std::list<std::pair<std::int64_t, open_call>> calls_;  // with their ids
  live::holder_ptr holder_;                              // null unless it has a call token
  bool has_hello_ = false, is_closed_ = false;
};

}  // namespace posthorn::test_server
