// The format of a batch in a segment file, and the state of a segment after each batch (docs/internals/store.md#partitions).
//
// Threads   plain values.
#pragma once

#include "base/result.hpp"
#include "mailbox/kafka/log_write.hpp"

#include <array>
#include <span>
#include <vector>

namespace posthorn {

// A batch at its position in a segment. It does not own its body, and `batch.bytes` is null.
struct segment_record {
  kafka::segment_name segment{};
  std::uint64_t position = 0;
  kafka::log_batch batch{};
  std::span<const std::byte> body{};

  [[nodiscard]] std::uint64_t end() const noexcept {
    return position + kafka::log_batch_overhead + body.size();
  }
  // Copies the body.
  [[nodiscard]] kafka::segment_append to_append() const;
};

[[nodiscard]] segment_record record_of(const kafka::segment_append& append) noexcept;

// A `log_write` whose bodies belong to somebody else.
struct log_change {
  mailbox_id partition{};
  std::vector<segment_record> appends{};
  std::vector<kafka::segment_name> dropped{};

  // Copies the bodies.
  [[nodiscard]] kafka::log_write to_write() const;
};

[[nodiscard]] log_change change_of(const kafka::log_write& write);
// Returns the bytes that these writes add to segment files.
[[nodiscard]] std::uint64_t appended_size(std::span<const kafka::log_write> writes) noexcept;

using segment_header = std::array<std::byte, kafka::log_batch_overhead>;

[[nodiscard]] segment_header encode_segment_header(const segment_record& of) noexcept;
// Both take at least a header. The size includes it.
[[nodiscard]] std::uint64_t checksum_in_header(std::span<const std::byte> stored) noexcept;
[[nodiscard]] std::uint64_t size_in_header(std::span<const std::byte> stored) noexcept;
// Checks one whole record. The result points into `stored`.
[[nodiscard]] result<segment_record> decode_segment_record(std::span<const std::byte> stored,
                                                           kafka::segment_name segment,
                                                           std::uint64_t position);

// Describes the first `size` bytes of a segment. It is the same on every replica.
struct segment_state : kafka::segment_summary {
  std::uint64_t checksum = 0;  // Covers the checksums of all records so far.

  // Returns true if the new state is an entry of the sparse index.
  bool advance(const segment_record& next, std::uint64_t record_checksum) noexcept;
  // Returns true if no batch so far can be the first that the request asks for.
  [[nodiscard]] bool is_before(const kafka::segment_read& request) const noexcept;

  friend bool operator==(const segment_state&, const segment_state&) = default;
};

}  // namespace posthorn
