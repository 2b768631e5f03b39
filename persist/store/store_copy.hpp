// The tables of a store, as they are at one moment, read by a process that may have the store open or not.
//
// Threads   belongs to one thread, which may be any.
#pragma once

#include "base/result.hpp"

#include <unistd.h>

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <span>
#include <string>
#include <utility>

namespace posthorn {

// A file or an end of a pipe, closed with this.
class descriptor {
public:
  explicit descriptor(int number = -1) noexcept : number_{number} {}
  descriptor(descriptor&& other) noexcept : number_{std::exchange(other.number_, -1)} {}
  descriptor& operator=(descriptor&& other) noexcept {
    std::swap(number_, other.number_);
    return *this;
  }
  ~descriptor() { close(); }
  void close() noexcept {
    if (number_ >= 0) ::close(std::exchange(number_, -1));
  }
  [[nodiscard]] int get() const noexcept { return number_; }

private:
  int number_;
};

// For what has just failed in the system: `overloaded` when the disk is full.
[[nodiscard]] error from_errno(const std::string& doing);

// Writes all of it, and returns when the disk has it. A pipe has nothing to wait for.
[[nodiscard]] result<void> write_synced(int to, std::span<const std::byte> octets, const std::string& name);

// Reads until `into` is full. Gives less only at the end of a file or a pipe.
[[nodiscard]] result<std::size_t> read_full(int from, std::span<std::byte> into);

using copy_sink = std::function<result<void>(std::span<const std::byte>)>;

// Gives the tables of the store to `take`, piece by piece, without free pages, and at most `rate_max` bytes per second (0: as fast
// as it goes). `on_progress` may be empty. The size of all.
[[nodiscard]] result<std::uint64_t> copy_tables(const std::filesystem::path& directory,
                                                std::uint64_t rate_max, const copy_sink& take,
                                                const std::function<void(std::uint64_t)>& on_progress);

}  // namespace posthorn
