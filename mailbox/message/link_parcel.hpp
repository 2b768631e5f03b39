// The messages of an exactly-once link (ADR 34). Each is the body of one AMQP message, with big-endian numbers:
//
//   parcel     a `parcel_head`, then for each message: position (8 bytes), flags, origin, and its exchange,
//              routing key, properties, native metadata and body, each after a length of 4 bytes
//   response   a `link_position`, the outcome (1 byte), and the reason
//
// Threads   pure functions.
#pragma once

#include "mailbox/message/envelope.hpp"
#include "mailbox/message/field_table.hpp"

#include <optional>
#include <string>
#include <vector>

namespace posthorn {

inline constexpr std::string_view parcel_capability = "posthorn_once";
// Parcels are delivered from this exchange and published to it. No exchange can have the name.
inline constexpr std::string_view parcel_exchange = "amq.posthorn.parcel";
// The last message of a parcel may exceed the size.
inline constexpr std::size_t parcel_count_max = 10'000, parcel_size_max = std::size_t{4} << 20;

// The consumer argument by which a link asks a queue for parcels.
inline constexpr std::string_view link_argument = "x-posthorn-link";
struct link_request {
  // The values are sent.
  enum class mode : std::uint8_t {
    take = 0,
    drain = 1,    // The consumer gets only the parcel that is reserved already, and then ends.
    release = 2,  // That parcel is requeued, and the consumer ends.
  };
  std::uint64_t link = 0;
  mode what = mode::take;
  std::uint64_t parcel = 0, position = 0;  // The destination has this parcel up to this position.
};
[[nodiscard]] field_value to_field(const link_request& request);
[[nodiscard]] std::optional<link_request> link_request_of(const field_value& argument);

// The ids of a queue's parcels are random. They serve as the sequences of deliveries, so they are above all real ones.
// A stream's parcels have lower ids, and a message's position is its offset plus one.
inline constexpr std::uint64_t parcel_id_min = std::uint64_t{1} << 62U;

struct parcel_head {
  std::uint64_t parcel = 0;
  // The rest is set only towards the destination.
  std::uint64_t link = 0;
  std::uint64_t epoch = 0;     // 0 asks for a new epoch, which fences all earlier copies of the link.
  std::uint64_t serial = 0;    // from the last response
  std::uint64_t position = 0;  // A parcel without messages stores this, unless `parcel` is 0.
  bool is_mandatory = false;
};

// It refers to bytes that the caller keeps alive.
struct parcel_message {
  std::uint64_t position = 0;  // From 1, and growing within a parcel.
  bool redelivered = false;
  std::string_view exchange{}, routing_key{};
  std::span<const std::byte> properties{}, body{};
  envelope_source source{};
};

struct link_parcel {
  parcel_head head{};
  std::vector<parcel_message> messages{};
};

void append_to_parcel(std::string& out, const parcel_head& head);
void append_to_parcel(std::string& out, const parcel_message& message);
// Appends a message as a consumer sees it.
void append_to_parcel(std::string& out, const envelope& message, std::uint64_t position, bool redelivered);
// Returns the delivery that contains an encoded parcel, or null if that is too large for an envelope.
[[nodiscard]] envelope_ptr envelope_of_parcel(std::string_view encoded);
// Each message of the result has well-formed properties, and fits an envelope.
[[nodiscard]] result<link_parcel> read_parcel(std::span<const std::byte> bytes);

// A link's state at its destination.
struct link_position {
  std::uint64_t epoch = 0, serial = 0;
  std::uint64_t parcel = 0, position = 0;  // of the last message that it has accepted
  std::uint64_t total = 0;                 // all messages that it has accepted

  // Returns true if the messages after this head are to be accepted, each by `accept`. A request that is repeated,
  // or comes from an earlier copy of the link, changes nothing.
  [[nodiscard]] bool admit(const link_parcel& request) noexcept;
  void accept(const parcel_head& head, const parcel_message& message) noexcept;
  friend bool operator==(const link_position&, const link_position&) = default;
};

struct parcel_response {
  // Says why the remaining messages were not accepted. The values are sent.
  enum class outcome : std::uint8_t { none = 0, blocked = 1, failed = 2 };
  link_position at{};
  outcome obstacle = outcome::none;
  std::string reason{};
};
[[nodiscard]] std::string encode_response(const parcel_response& response);
[[nodiscard]] result<parcel_response> read_response(std::span<const std::byte> bytes);

}  // namespace posthorn
