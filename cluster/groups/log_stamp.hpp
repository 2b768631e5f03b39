// A vector clock over the logs of a cluster: the committed entries that precede a message or a change.
//
// Threads   a plain value.
#pragma once

#include "mailbox/message/field_table.hpp"
#include "mailbox/message/ids.hpp"

#include <algorithm>
#include <compare>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace posthorn::cluster {

// The term tells a committed entry from one that a deposed leader has left at the same index.
struct log_position {
  std::uint64_t index = 0, term = 0;

  friend auto operator<=>(const log_position&, const log_position&) = default;
};

struct log_stamp {
  std::uint64_t cluster = 0, metadata_index = 0;
  std::map<group_id, log_position> groups{};

  friend bool operator==(const log_stamp&, const log_stamp&) = default;

  void raise(group_id group, log_position to) {
    auto& known = groups[group];
    known = std::max(known, to);
  }

  // Ignores a stamp of another cluster, because a promotion cuts the logs.
  void merge(const log_stamp& other) {
    if (other.cluster != cluster) return;
    metadata_index = std::max(metadata_index, other.metadata_index);
    for (const auto& [group, position] : other.groups) raise(group, position);
  }

  // These bytes are stored.
  [[nodiscard]] std::string encoded() const {
    std::string out;
    for (const auto number : {cluster, metadata_index}) big_endian::append(out, number);
    for (const auto& [group, position] : groups) {
      for (const auto number : {group.value, position.index, position.term}) big_endian::append(out, number);
    }
    return out;
  }

  // Returns nullopt if the bytes are empty or malformed.
  [[nodiscard]] static std::optional<log_stamp> read(std::string_view bytes) {
    constexpr auto word = sizeof(std::uint64_t);
    if (bytes.size() % (3 * word) != 2 * word) return std::nullopt;
    const auto at = [all = std::as_bytes(std::span{bytes})](std::size_t index) {
      return big_endian::load<std::uint64_t>(&all[index * word]);
    };
    log_stamp out{at(0), at(1)};
    for (std::size_t next = 2; next < bytes.size() / word; next += 3)
      out.raise({at(next)}, {at(next + 1), at(next + 2)});
    return out;
  }
};

}  // namespace posthorn::cluster
