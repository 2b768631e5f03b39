// How many deliveries all consumers of one AMQP channel may hold together, whatever queues they consume from [amqp 44].
//
// A queue takes room in it before it hands out, and gives back at once what it did not need. The channel gives back the
// room of what its client has answered. A queue that found too little stands in a row: it is told to look again when there is
// some, and whoever takes room meanwhile leaves enough for one message of each queue that stands before it.
//
// Ownership   shared by the channel and the queues that it consumes from.
// Threads     any.
#pragma once

#include <cstdint>
#include <memory>
#include <mutex>
#include <vector>

namespace posthorn {

struct queue_port;

class channel_limit {
public:
  explicit channel_limit(std::uint32_t most) noexcept;

  // No other limit of this process has the same; other nodes know their copies by it.
  [[nodiscard]] std::uint64_t number() const noexcept { return number_; }

  // Consumers may hold so many from now on; 0: no limit. What is held already counts, and nothing is taken back.
  void change(std::uint32_t most);
  [[nodiscard]] std::uint16_t most() {
    const std::lock_guard guard{mutex_};
    return static_cast<std::uint16_t>(most_);
  }
  // Consumers held so many before the channel had a limit.
  void enter(std::uint64_t held);

  // Gives as many as there is room for, and no more than `wanted`. A queue that gets less stands in the row.
  [[nodiscard]] std::uint64_t take(queue_port& by, std::uint64_t wanted);
  // The queue has taken so many too many, and waits for none.
  void give_back(queue_port& by, std::uint64_t unused);
  // So many deliveries were answered.
  void on_answered(std::uint64_t count);

private:
  struct waiting_queue {
    const queue_port* which = nullptr;  // never looked into
    std::weak_ptr<queue_port> port;
  };

  [[nodiscard]] std::uint64_t room() const noexcept;
  std::uint64_t leave_row(const queue_port& who);
  void wake(std::unique_lock<std::mutex> guard);

  const std::uint64_t number_;
  std::mutex mutex_;  // guards all
  std::uint64_t most_;
  std::uint64_t held_ = 0;
  std::vector<waiting_queue> row_;  // who waits longest stands first
};

}  // namespace posthorn
