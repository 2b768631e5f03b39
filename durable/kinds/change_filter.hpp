// Tells the watches of any node that an actor has changed. durable/live/ implements it.
//
// Threads   any.
#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

namespace posthorn {

class change_filter {
public:
  change_filter() = default;
  change_filter(const change_filter&) = delete;
  change_filter& operator=(const change_filter&) = delete;

  // A change of the actor is durable. For most actors that nobody watches, this takes no lock.
  void on_changed(const std::string& actor) {
    if (total_ != 0 && count_of(actor) != 0) report(actor);
  }

protected:
  ~change_filter() = default;
  void add(std::string_view actor) noexcept {
    ++total_;
    ++count_of(actor);
  }
  void remove(std::string_view actor) noexcept {
    --count_of(actor);
    --total_;
  }

private:
  // Nobody may watch this actor after all.
  virtual void report(const std::string& actor) = 0;
  [[nodiscard]] std::atomic<std::uint32_t>& count_of(std::string_view actor) noexcept {
    return counts_[std::hash<std::string_view>{}(actor) % counts_.size()];
  }

  std::atomic<std::size_t> total_{0};
  std::array<std::atomic<std::uint32_t>, std::size_t{1} << 15U> counts_{};
};

}  // namespace posthorn
