// A journal stores this record for the sweeps of each kind. It is a text with one fact on each line.
//
// Threads   a plain value.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>

namespace posthorn {

struct sweep_record {
  static constexpr std::size_t failed_max = 1000;

  std::set<std::string> complete{};             // These items hold for all actors but the failed ones.
  std::set<std::string> stale{};                // These lists are complete in another version of the kind.
  std::map<std::string, std::string> failed{};  // paths, with reasons that are not stored
  std::uint64_t unlisted_count = 0;             // further actors that have failed
  std::string after{};                          // A pass has come as far as this path.
  std::string pass{};                           // identifies the items of that pass

  [[nodiscard]] static sweep_record read(const std::string& text);
  [[nodiscard]] std::string text() const;
  // Drops what does not hold for a kind that needs these items.
  void restrict_to(const std::set<std::string>& wanted);
  [[nodiscard]] std::uint64_t failed_count() const noexcept { return failed.size() + unlisted_count; }
};

}  // namespace posthorn
