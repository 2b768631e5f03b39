// Reads the input as each record of MQTT's actors and gateways, and as a history of requests to one session.
//
// Beyond not crashing, this must hold:
//   1. A state is the same after it was encoded and decoded.
//   2. A repeated request publishes nothing and changes nothing.
//   3. A session is not both connected and offline, and one that has ended has no will and no messages.
#include "gateway/mqtt/records.hpp"
#include "tests/fuzz/invariant.hpp"

#include <kj/exception.h>

using namespace posthorn;
using namespace posthorn::mqtt;
using fuzz::require;

namespace {

template <class Record>
void check_record(std::span<const std::byte> input) {
  std::vector<std::byte> encoded;
  try {
    encoded = encode_record(decode_record<Record>(input));
  } catch (const kj::Exception&) {
    return;
  }
  require(encode_record(decode_record<Record>(encoded)) == encoded, "a record survives its encoding");
}

// Each step has three bytes: the verb, the epoch, and a number.
void check_history(std::span<const std::uint8_t> steps) {
  constexpr unsigned verb_count = static_cast<unsigned>(operation::verb::lose) + 1;
  const auto message = make_envelope("", "a", {}, true, {});
  session_state state;
  std::int64_t now = 1;
  for (std::uint64_t count = 1; steps.size() >= 3; steps = steps.subspan(3), ++count) {
    const auto verb = static_cast<operation::verb>(steps[0] % verb_count);
    const std::uint64_t number =
        steps[2] + (verb == operation::verb::received || verb == operation::verb::complete ? 0x8000U : 1U);
    const state_request request{
        "/",   "c", steps[1] + 1U,
        count, 0,   {{verb, number, {std::to_string(number % 4), {}, 0, number / 128}, {message, number}}}};
    auto effects = state.on(request, now);
    const auto stored = encode_record(state);
    state = decode_record<session_state>(stored);
    effects = state.on(request, now);
    require(effects.published.empty() && !effects.will && encode_record(state) == stored,
            "a repeated request has no effect");
    state.advance(now += steps[0] / verb_count * 1000, effects);
    require(state.run == 0 || state.ends_at == 0, "a connected session does not expire");
    require(!state.is_ended() || (!state.will && state.outbound.empty()), "an ended session is empty");
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::span input{data, size};
  check_record<state_request>(std::as_bytes(input));
  check_record<state_response>(std::as_bytes(input));
  check_record<table_state>(std::as_bytes(input));
  check_record<peer_frame>(std::as_bytes(input));
  check_history(input.first(std::min<std::size_t>(size, 300)));
  return 0;
}
