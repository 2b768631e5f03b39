// Kafka's record batches of magic 2: checking, reading and building them.
#pragma once

#include "mailbox/kafka/compression.hpp"
#include "mailbox/kafka/error_code.hpp"
#include "mailbox/kafka/log_write.hpp"
#include "mailbox/routing/topic_definition.hpp"

#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <variant>

namespace posthorn::kafka {

inline constexpr std::size_t batch_header_size = 61;
inline constexpr std::size_t batch_prefix_size =
    16;  // Base offset, length and leader epoch, which the CRC leaves out.
inline constexpr std::size_t decompressed_size_max = std::size_t{64} << 20U;

struct batch_header {
  static constexpr std::uint16_t codec_mask = 7, log_append_time = 8, transactional = 16, control = 32;

  std::uint16_t attributes = 0;
  std::int32_t last_offset_delta = 0;
  std::int64_t base_timestamp = -1, timestamp_max = -1;
  std::int64_t producer = -1;
  std::int16_t producer_epoch = -1;
  std::int32_t base_sequence = -1;
  std::int32_t count = 0;

  [[nodiscard]] codec compression() const noexcept { return static_cast<codec>(attributes & codec_mask); }
  [[nodiscard]] bool is_transactional() const noexcept { return (attributes & transactional) != 0; }
  [[nodiscard]] bool is_control() const noexcept { return (attributes & control) != 0; }
};

// `batch` has at least `batch_header_size` bytes.
[[nodiscard]] batch_header header_of(std::span<const std::byte> batch);
// Checks the length, the magic and the CRC.
[[nodiscard]] bool is_intact_batch(std::span<const std::byte> batch) noexcept;
// A consumer gets these bytes in place of the first ones of the stored batch.
[[nodiscard]] std::array<std::byte, batch_prefix_size> prefix_of(const log_batch& batch) noexcept;

// Checks what a producer sent for one partition, and returns it with the right maximum timestamp. The batch is the
// envelope's body. The work grows with the decompressed size; beyond `work_max` bytes, the result is a null pointer,
// and the caller tries again on a thread that may be busy for longer.
[[nodiscard]] std::variant<envelope_ptr, failure> check_batch(envelope_ptr batch, const topic_settings& topic,
                                                              std::int64_t date,
                                                              std::size_t work_max = SIZE_MAX);

using nullable_bytes = std::optional<std::string_view>;

struct record_header {
  std::string_view name;
  nullable_bytes value;
};

struct record_view {
  std::int32_t offset_delta = 0;
  std::int64_t timestamp = -1;
  nullable_bytes key{}, value{};
  std::string_view headers{};  // For `take_header`.
  std::string_view encoded{};  // The whole record, with its length.
};

// Removes the first header from `record_view::headers`. Returns nullopt at the end.
[[nodiscard]] std::optional<record_header> take_header(std::string_view& headers) noexcept;

// Reads the records of one batch. Their views are valid as long as the reader or a copy of it lives.
class record_reader {
public:
  // `overloaded`: the records take more than `size_max` bytes. `corrupted`: they cannot be decompressed.
  [[nodiscard]] static result<record_reader> open(envelope_ptr batch,
                                                  std::size_t size_max = decompressed_size_max);

  [[nodiscard]] const batch_header& header() const noexcept { return header_; }
  // Returns nullopt at the end, or at a malformed record.
  [[nodiscard]] std::optional<record_view> next() noexcept;
  [[nodiscard]] std::size_t remaining_size() const noexcept { return rest_.size(); }

private:
  envelope_ptr batch_;
  batch_header header_;
  std::shared_ptr<const std::string> decompressed_;
  std::string_view rest_;
};

void append_record(std::string& records, std::int32_t offset_delta, std::int64_t timestamp_delta,
                   nullable_bytes key, nullable_bytes value, std::span<const record_header> headers = {});
// Compresses the records as the header says.
[[nodiscard]] envelope_ptr make_batch(const batch_header& header, std::string_view records);
// Returns the control batch that ends a transaction.
[[nodiscard]] envelope_ptr make_marker(std::int64_t producer, std::int16_t epoch, bool commits,
                                       std::int64_t date);

}  // namespace posthorn::kafka
