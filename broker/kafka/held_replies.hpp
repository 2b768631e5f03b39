// The replies and steps of a coordinator that wait for the same write and the same lease. If they are dropped
// instead, their calls fail.
//
// Threads   one at a time.
#pragma once

#include "broker/kafka/coordinator_call.hpp"

#include <atomic>
#include <functional>
#include <memory>
#include <string_view>
#include <vector>

namespace posthorn::kafka {

class held_replies {
public:
  // Their memory counts in `total` until they are gone.
  explicit held_replies(std::shared_ptr<std::atomic<std::size_t>> total) noexcept
      : total_{std::move(total)} {}
  ~held_replies() { *total_ -= size_; }
  held_replies(const held_replies&) = delete;
  held_replies& operator=(const held_replies&) = delete;

  void add(std::shared_ptr<coordinator_call> asked, group_answer answer);
  void add(std::shared_ptr<transaction_call> asked, transaction_answer answer);
  // `size` estimates what the function holds beyond one call.
  void add(std::function<void()> send_one, std::size_t size = 0);
  void send();

  std::vector<std::uint64_t> step_tickets;
  std::vector<std::string_view> fault_points;  // The coordinator reaches these when the write is durable.

private:
  const std::shared_ptr<std::atomic<std::size_t>> total_;
  std::size_t size_ = 0;
  std::vector<std::function<void()>> sends_;
};

}  // namespace posthorn::kafka
