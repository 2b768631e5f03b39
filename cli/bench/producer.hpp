// A connection that publishes, on all its channels in turn.
//
// Threads   belongs to one thread from its first step on.
#pragma once

#include "cli/bench/confirm_window.hpp"
#include "cli/bench/load_connection.hpp"

#include <chrono>
#include <cstdint>
#include <string>
#include <vector>

namespace posthorn {

// The octets before a body: the frames of the method and of the properties, and where in them the rest goes.
struct message_head {
  std::string bytes;
  std::size_t header_at = 0;  // of the second frame
};

// The heads of all messages of a load, by queue and key; all producers share them.
class message_heads {
public:
  explicit message_heads(const load_options& options);
  [[nodiscard]] const message_head& of(unsigned queue, unsigned key) const noexcept {
    return heads_[std::size_t{queue} * keys_ + key];
  }

private:
  unsigned keys_;
  std::vector<message_head> heads_;
};

// Appends a whole message. From 8 bytes on, its body begins with `now`.
void append_message(const message_head& head, std::uint16_t channel, std::size_t size, std::uint64_t now,
                    std::uint32_t frame_max, amqp091::buffer& out);

// Paces the publishes and tracks their confirms. A subclass speaks the protocol.
class producer : public load_connection {
public:
  producer(load_stage& stage, load_tally& tally, unsigned index);

  [[nodiscard]] result<pause> step(bool is_readable) final;

protected:
  // Appends one message to `unsent_`.
  virtual void append(unsigned queue, unsigned key, std::uint16_t channel, std::size_t size,
                      std::uint64_t now) = 0;
  [[nodiscard]] virtual bool has_credit(unsigned /*queue*/) { return true; }
  // Reads from the socket, and calls `settle` for each confirm.
  [[nodiscard]] virtual result<void> listen() = 0;
  // Without `is_multiple`, this settles the `range_size` messages up to `tag`.
  void settle(std::uint16_t channel, std::uint64_t tag, bool is_multiple, bool is_ack,
              std::uint64_t range_size = 1);
  // Lowers the number of unconfirmed messages per channel. Call it before the first step.
  void limit_window(std::size_t size_max);

  const unsigned index_;
  const bool confirms_;

private:
  // Stops when all is sent and confirmed, or nothing was for too long.
  [[nodiscard]] result<pause> finish(bool is_all_sent);
  void look_whether_blocked();
  void append_one(std::uint64_t now);
  [[nodiscard]] std::uint64_t room() const noexcept;
  [[nodiscard]] std::size_t in_flight() const noexcept;
  // How many the rate allows by now, and when it allows the next.
  [[nodiscard]] std::uint64_t due() const noexcept;
  [[nodiscard]] std::chrono::steady_clock::time_point next_due() const noexcept;

  std::uint64_t limit_;
  std::vector<unsigned> queues_;
  std::size_t queue_at_ = 0;
  unsigned key_at_ = 0;
  std::vector<confirm_window> windows_;  // by channel, from 1
  std::uint16_t channel_at_ = 0;
  std::uint64_t sent_ = 0;
  bool was_blocked_ = false;                            // when it looked last
  std::chrono::steady_clock::time_point give_up_at_{};  // once there is nothing left to publish
};

class amqp_producer final : public producer {
public:
  amqp_producer(load_stage& stage, load_tally& tally, const message_heads& heads, unsigned index)
      : producer{stage, tally, index}, heads_{heads} {}

  [[nodiscard]] result<void> connect() override;

private:
  void append(unsigned queue, unsigned key, std::uint16_t channel, std::size_t size,
              std::uint64_t now) override {
    append_message(heads_.of(queue, key), channel, size, now, amqp_->frame_max(), unsent_);
  }
  [[nodiscard]] result<void> listen() override;

  const message_heads& heads_;
  amqp_client* amqp_ = nullptr;
};

}  // namespace posthorn
