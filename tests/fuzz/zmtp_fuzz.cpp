// A digit that chooses the mechanism, followed by all that a ZeroMQ peer sends: its handshake, and then frames.
//
// Beyond not crashing, this must hold:
//   1. No proper prefix of a message is an error or a message.
//   2. A message keeps its frames through a queue and through an exchange, and a reply gets its request's return path.
//   3. A subscription selects exactly the routing keys that begin with its prefix.
#include "gateway/zmtp/handshake.hpp"
#include "gateway/zmtp/message.hpp"
#include "mailbox/routing/key_prefix.hpp"
#include "tests/fuzz/invariant.hpp"

#include <algorithm>

namespace {

using namespace posthorn;
using namespace posthorn::zmtp;
using fuzz::is_accepted;
using fuzz::require;

constexpr message_limits limits{.size = 1024};

bool shake_hands(mechanism_kind mechanism, std::string_view& rest) {
  handshake shake{mechanism};
  std::string out;
  while (shake.at() != handshake::phase::done) {
    const auto size = shake.read(rest, out);
    if (!is_accepted(size) || *size == 0) return false;
    rest.remove_prefix(*size);
    if (shake.at() == handshake::phase::login) shake.on_login(out);
  }
  shake.accept(out);
  require(shake.peer().queue.value_or("").size() <= 255, "the queue has a valid name");
  return true;
}

bool has_frames(const std::string& encoded, frame_list frames) {
  frame_reader reader;
  const auto size = reader.read(encoded, limits);
  return size && *size == encoded.size() && std::ranges::equal(reader.frames(), frames);
}

void check_message(frame_list frames) {
  std::string pulled, published, replied, foreign;
  append_message(pulled, *queue_message("q", frames).value());
  require(has_frames(pulled, frames), "a queue keeps the frames");
  append_published(published, *published_message("e", frames).value());
  require(has_frames(published, frames), "an exchange keeps the frames");
  auto request = frames;
  if (const auto id = take_return_path(request, UINT64_MAX); is_accepted(id)) {
    require(id->size() <= 255, "the return path fits into a correlation id");
    append_return_path(replied, *id);
    append_message(replied, *queue_message("q", request).value());
    require(has_frames(replied, frames), "an echo equals its request");
  }
  for (const auto* actor : {"kind/", "kind/id"}) (void)is_accepted(actor_message(actor, frames));
  // A publisher of another protocol chooses the correlation id and the properties.
  append_return_path(foreign, frames[0]);
  append_published(foreign, *make_envelope("e", "key", fuzz::bytes_of(frames[0]), false, {}));
}

void check_subscription(std::string_view prefix, std::string_view key) {
  const bool selects = key.starts_with(prefix.substr(0, 255));
  require(matches_key_prefix(key_prefix_arguments(prefix), key) == selects,
          "a prefix is compared byte by byte");
  const auto pattern = topic_pattern(prefix);
  require(pattern.size() <= 255 && prefix.starts_with(pattern.substr(0, pattern.size() - 1)),
          "the pattern is no narrower than the prefix");
  (void)matches_key_prefix(prefix, key);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size == 0) return 0;
  std::string_view rest{reinterpret_cast<const char*>(data) + 1, size - 1};
  if (!shake_hands(static_cast<mechanism_kind>(data[0] % 2), rest)) return 0;
  frame_reader reader, partial;
  while (true) {
    const auto read = reader.read(rest, limits);
    if (!is_accepted(read) || *read == 0) return 0;
    for (std::size_t cut = 0; cut < *read; ++cut) {
      const auto again = partial.read(rest.substr(0, cut), limits);
      require(again && *again == 0, "a part of a message is incomplete");
      require(partial.expected_size() == 0 || partial.expected_size() == *read, "the expected size is right");
    }
    rest.remove_prefix(*read);
    std::string out;
    for (const auto& given : reader.commands()) (void)is_accepted(append_pong(out, given.data));
    if (reader.frames().empty()) continue;
    check_message(reader.frames());
    check_subscription(reader.frames().front(), reader.frames().back().substr(0, 255));
  }
}
