// Each value that a partition stores beside its segments is a list of 64-bit big-endian numbers.
#pragma once

#include "mailbox/message/field_table.hpp"

#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace posthorn::kafka {

// The records of a mailbox by key. In a change, an empty value erases the record.
using partition_records = std::map<std::string, std::string>;

[[nodiscard]] inline std::string stored_numbers(const std::vector<std::int64_t>& numbers) {
  std::string out;
  for (const auto number : numbers) big_endian::append(out, static_cast<std::uint64_t>(number));
  return out;
}

// Returns an empty list if the size is wrong.
[[nodiscard]] inline std::vector<std::int64_t> numbers_in(std::string_view stored) {
  std::vector<std::int64_t> out;
  if (stored.size() % sizeof(std::int64_t) != 0) return out;
  for (auto rest = std::as_bytes(std::span{stored}); !rest.empty(); rest = rest.subspan(sizeof(std::int64_t)))
    out.push_back(static_cast<std::int64_t>(big_endian::load<std::uint64_t>(rest.data())));
  return out;
}

}  // namespace posthorn::kafka
