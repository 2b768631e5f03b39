// The stored list of a queue's reserved parcels. It consists of pairs of numbers, so that it fits a receipt:
//
//   for each parcel   (link, parcel id), (number of runs, 0)
//   for each run      (position of its first message, 0), (first sequence, last sequence)
//
// Threads   pure functions.
#pragma once

#include "base/result.hpp"
#include "mailbox/message/ids.hpp"

#include <span>
#include <string_view>
#include <vector>

namespace posthorn {

// A replicated queue stores the list as this record, and any other as a receipt of this sender.
inline constexpr std::string_view parcel_record_key = "parcels";
inline constexpr node_number parcel_receipt_sender{UINT64_MAX};

struct recorded_parcel {
  // Messages whose positions and sequences are both consecutive.
  struct run {
    std::uint64_t position = 0;
    sequence_range sequences{};
  };
  std::uint64_t link = 0, id = 0;
  std::vector<run> runs{};

  void add(std::uint64_t position, sequence at);
};

[[nodiscard]] std::vector<sequence_range> encode_parcel_record(std::span<const recorded_parcel> parcels);
[[nodiscard]] result<std::vector<recorded_parcel>> read_parcel_record(std::span<const sequence_range> pairs);

}  // namespace posthorn
