// A connection that consumes, each channel from the queues of its share, and acknowledges.
//
// Threads   belongs to one thread from its first step on.
#pragma once

#include "cli/bench/load_connection.hpp"

#include <chrono>
#include <cstdint>
#include <span>
#include <vector>

namespace posthorn {

// Paces the deliveries, and decides when they are acknowledged. A subclass speaks the protocol.
class consumer : public load_connection {
public:
  consumer(load_stage& stage, load_tally& tally, unsigned index);

  [[nodiscard]] result<pause> step(bool is_readable) final;

protected:
  // Reads up to `count_max` of the deliveries that were received, and returns their number.
  [[nodiscard]] virtual result<std::uint64_t> take_deliveries(std::uint64_t count_max) = 0;
  virtual void acknowledge_all() = 0;
  void record_latency(std::span<const std::byte> body, std::uint64_t now);

  const unsigned index_;
  unsigned ack_every_ = 1;
  bool has_unacknowledged_ = false;
  std::uint64_t consumed_ = 0;

private:
  [[nodiscard]] std::uint64_t allowed() const noexcept;

  std::chrono::steady_clock::time_point last_heard_{};
  bool may_have_frames_ = true;  // the receive buffer may contain unread deliveries
};

class amqp_consumer final : public consumer {
public:
  using consumer::consumer;

  [[nodiscard]] result<void> connect() override;

private:
  struct channel_state {
    std::uint64_t tag = 0;       // of the last message
    std::uint64_t kept_tag = 0;  // of the last one that was not rejected
    std::uint64_t body_left = 0;
    unsigned unacknowledged = 0;
    bool is_first_piece = false;
  };

  [[nodiscard]] result<std::uint64_t> take_deliveries(std::uint64_t count_max) override;
  void acknowledge(std::uint16_t channel);
  void reject_last(std::uint16_t number);
  void acknowledge_all() override;

  amqp_client* amqp_ = nullptr;
  std::vector<channel_state> channels_;  // channel 1 is the first
};

}  // namespace posthorn
