// The RECEIPT frames that a connection owes, in order. Each waits until all earlier frames are settled [stomp 4].
//
// Threads   a plain value.
#pragma once

#include "base/result.hpp"
#include "base/ring.hpp"

#include <cstdint>
#include <optional>
#include <string>

namespace posthorn::stomp {

class receipt_queue {
public:
  // Adds a receipt that waits for the publishes up to `last_publish`, and for `write_count` calls of `on_written`. Returns
  // the number for those calls.
  std::uint64_t add(std::string id, std::uint64_t last_publish, std::size_t write_count) {
    size_ += sizeof(entry) + id.size();
    entries_.push_back({std::move(id), last_publish, write_count});
    return taken_ + entries_.size() - 1;
  }
  void on_settled(std::uint64_t last_publish) noexcept { settled_ = last_publish; }
  void on_written(std::uint64_t number) {
    expects(number - taken_ < entries_.size(), "a receipt waits for its writes");
    --entries_[number - taken_].write_count;
  }

  // Removes the first receipt if it is due, and returns its id.
  [[nodiscard]] std::optional<std::string> take_due() {
    if (empty() || entries_.front().last_publish > settled_ || entries_.front().write_count != 0)
      return std::nullopt;
    auto id = std::move(entries_.front().id);
    size_ -= sizeof(entry) + id.size();
    entries_.pop_front();
    ++taken_;
    return id;
  }
  // The id of the first receipt that depends on this publish.
  [[nodiscard]] std::optional<std::string> first_after(std::uint64_t publish) const {
    for (std::size_t i = 0; i < entries_.size(); ++i) {
      if (entries_[i].last_publish >= publish) return entries_[i].id;
    }
    return std::nullopt;
  }

  [[nodiscard]] bool empty() const noexcept { return entries_.empty(); }
  // The connection reads no frames while this is true.
  [[nodiscard]] bool is_full() const noexcept { return size_ >= size_max; }

private:
  static constexpr std::size_t size_max = std::size_t{1} << 20;

  struct entry {
    std::string id;
    std::uint64_t last_publish = 0;
    std::size_t write_count = 0;
  };

  ring<entry> entries_;
  std::uint64_t taken_ = 0, settled_ = 0;
  std::size_t size_ = 0;
};

}  // namespace posthorn::stomp
