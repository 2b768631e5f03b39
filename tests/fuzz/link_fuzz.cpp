// Reads the input as each of the two byte streams on a connection between nodes: the handshake, and a lane.
//
// Invariants:
//   1. A handshake message is incomplete without its last byte, and survives a round trip.
//   2. A lane returns the same frames and the same verdict however its bytes are split.
//   3. The frames survive a round trip through another pair of lanes.
#include "cluster/links/handshake_message.hpp"
#include "cluster/links/lane.hpp"
#include "tests/fuzz/invariant.hpp"

#include <algorithm>
#include <array>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

using namespace posthorn;
using namespace posthorn::cluster::linking;
using namespace posthorn::fuzz;

namespace {

void check_handshake(std::string_view input) {
  for (std::string rest{input};;) {
    const auto before = rest;
    const auto taken = take_greeting(rest);
    if (!is_accepted(taken)) return;
    if (!*taken) return require(rest == before, "an incomplete message consumes nothing");
    auto truncated = before.substr(0, before.size() - rest.size() - 1);
    const auto early = take_greeting(truncated);
    require(early && !*early, "a message is incomplete without its last byte");
    if (const auto* theirs = std::get_if<hello>(&**taken)) {
      if (is_accepted(check_match(hello{}, *theirs)))
        require(theirs->lane_index < lane_count, "an accepted peer asks for a lane that exists");
    }
    const auto encoded = encode(**taken);
    // Strings that overlap in the input can make the new encoding larger than a message may be.
    if (encoded.size() > before.size() - rest.size()) continue;
    auto copy = encoded;
    const auto again = take_greeting(copy);
    require(again && *again && copy.empty() && encode(**again) == encoded, "a message survives a round trip");
  }
}

std::vector<std::string> fields_of(const std::vector<addressed_frame>& frames) {
  std::vector<std::string> out;
  for (const auto& [channel, content] : frames) {
    out.push_back(std::to_string(channel) + " " + std::to_string(content.envelopes.size()));
    out.emplace_back(content.head.asChars().begin(), content.head.asChars().end());
    for (const auto& one : content.envelopes) {
      for (const std::string_view field :
           {one->exchange(), one->routing_key(), chars_of(one->properties()), chars_of(one->body())})
        out.emplace_back(field);
    }
  }
  return out;
}

// Returns false if the lane rejects the input.
bool read_in_steps(std::string_view input, std::size_t step, std::vector<addressed_frame>& arrived) {
  lane receiver;
  // The input can acknowledge this frame, or a part of it.
  receiver.push({1, {{}, {make_envelope("exchange", "key", {}, true, bytes_of("body"))}}});
  receiver.connect();
  for (std::size_t at = 0; at < input.size(); at += step) {
    if (!is_accepted(receiver.read(bytes_of(input.substr(at, step)), {}, arrived))) return false;
  }
  return true;
}

std::vector<addressed_frame> send_and_receive(std::vector<addressed_frame> frames) {
  lane sender, receiver;
  sender.connect();
  receiver.connect();
  for (auto& one : frames) sender.push(std::move(one));
  std::vector<addressed_frame> arrived;
  const auto pass_piece = [&arrived](lane& from, lane& to) {
    std::array<std::byte, 3 * lane::piece_size_min> piece{};
    const auto size = from.write(piece, {});
    require(to.read(std::span{piece}.first(size), {}, arrived).has_value(), "a lane reads what a lane wrote");
  };
  pass_piece(receiver, sender);
  while (sender.wants_to_write()) pass_piece(sender, receiver);
  pass_piece(receiver, sender);
  require(sender.size_unacknowledged() == 0, "all frames are acknowledged");
  return arrived;
}

void check_lane(std::string_view input) {
  std::vector<addressed_frame> at_once, in_steps;
  const bool is_valid = read_in_steps(input, input.size(), at_once);
  require(is_valid == read_in_steps(input, 1 + input.size() % 7, in_steps), "splitting keeps the verdict");
  const auto fields = fields_of(at_once);
  require(fields == fields_of(in_steps), "splitting keeps the frames");
  require(fields == fields_of(send_and_receive(std::move(at_once))), "frames survive a round trip");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view input{reinterpret_cast<const char*>(data), size};
  check_handshake(input);
  check_lane(input);
  return 0;
}
