// A digit that chooses the version and the dialect, followed by a stream of STOMP frames.
//
// Beyond not crashing, this must hold:
//   1. A frame is read the same way whole and byte by byte.
//   2. An accepted SEND has valid properties, and becomes exactly one MESSAGE with the same body in every version.
//   3. An accepted SUBSCRIBE leads to names and arguments that the broker can store.
#include "gateway/stomp/message.hpp"
#include "gateway/stomp/negotiation.hpp"
#include "gateway/stomp/subscription_plan.hpp"
#include "gateway/stomp/unacked.hpp"
#include "mailbox/message/properties.hpp"
#include "tests/fuzz/invariant.hpp"

#include <algorithm>

namespace {

using namespace posthorn;
using namespace posthorn::stomp;
using fuzz::is_accepted;
using fuzz::require;

constexpr std::size_t frame_size_max = 2048;

result<std::size_t> read_bytewise(std::string_view input, version spoken, frame& out) {
  frame_reader reader;
  for (std::size_t size = 1; size <= input.size(); ++size) {
    auto read = reader.read(input.substr(0, size), spoken, frame_size_max, out);
    if (!read || *read != 0) return read;
  }
  return std::size_t{0};
}

void check_delivery(const envelope& message, const settings& config) {
  for (const auto spoken : {version::v1_0, version::v1_1, version::v1_2}) {
    std::string out;
    append_message(out, message, message.properties(), config, {spoken, "s", "m"});
    frame delivered;
    const auto size = frame_reader{}.read(out, spoken, out.size(), delivered);
    // The broker's own headers may take a MESSAGE beyond the limit for a client's frames.
    if (!size && std::count(out.begin(), out.end(), '\n') > std::ptrdiff_t{header_count_max}) continue;
    require(size && *size == out.size(), "a delivery is one frame");
    require(delivered.body == fuzz::chars_of(message.body()), "the body is unchanged");
    require(!delivered.headers.find("ack"), "a publisher cannot forge a header of the delivery");
  }
}

void interpret(const frame& given, const settings& config) {
  (void)negotiate_version(given.headers);
  (void)is_accepted(negotiate_heart_beats(given.headers));
  (void)delivery_id::parse("s", given.headers.find("id").value_or(""));
  const auto where = parse_destination(given.headers, config);
  if (!is_accepted(where)) return;
  if (const auto message = envelope_of(given, *where, config, {1'800'000'000'000}); is_accepted(message)) {
    require(decode_properties((*message)->properties()).has_value(), "the properties are valid");
    check_delivery(**message, config);
    check_delivery(*copy_envelope(**message, {.source = envelope_source{}}), config);
  }
  if (const auto plan = plan_subscription(given.headers, *where, config, {"c", "p", "q"});
      is_accepted(plan)) {
    require(!plan->queue.name.empty() && plan->queue.name.size() <= 255, "the queue has a valid name");
    require(decode_arguments(plan->queue.arguments) && decode_arguments(plan->consumer_arguments),
            "the arguments are tables");
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size == 0) return 0;
  const auto spoken = static_cast<version>(data[0] % 3);
  settings config;
  config.dialect = static_cast<dialect_kind>(data[0] / 3 % 2);
  frame_reader reader;
  for (std::string_view rest{reinterpret_cast<const char*>(data) + 1, size - 1}; !rest.empty();) {
    frame whole, split;
    const auto read = reader.read(rest, spoken, frame_size_max, whole);
    const auto again = read_bytewise(rest, spoken, split);
    require(is_accepted(read) == is_accepted(again), "splitting changes no verdict");
    if (!read || *read == 0) break;
    rest.remove_prefix(*read);
    if (whole.command.empty()) continue;
    require(*read == *again && whole.body == split.body && std::ranges::equal(whole.headers, split.headers),
            "splitting changes no frame");
    interpret(whole, config);
  }
  return 0;
}
