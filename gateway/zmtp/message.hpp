// Converts between ZeroMQ's multipart messages and envelopes (docs/broker/zeromq.md).
//
// Threads   pure functions. A `frame_list` has at least one frame.
#pragma once

#include "gateway/zmtp/frame.hpp"
#include "mailbox/message/envelope.hpp"
#include "mailbox/message/properties.hpp"

namespace posthorn::zmtp {

// An array with all frames but the last, which is the body.
inline constexpr std::string_view frames_header = "x-zmtp-frames";

// Each returns a persistent message, with `properties` as its further properties.
[[nodiscard]] result<envelope_ptr> queue_message(std::string_view queue, frame_list frames,
                                                 basic_properties properties = {});
[[nodiscard]] result<envelope_ptr> published_message(std::string_view exchange, frame_list frames);
// The frames are the actor's id if `actor` is "KIND/", then an optional type, and then the body.
[[nodiscard]] result<envelope_ptr> actor_message(std::string actor, frame_list frames,
                                                 basic_properties properties = {});

void append_message(std::string& out, const envelope& message);
// A subscriber filters by the first frame, so this adds the routing key as a frame unless a PUB socket has put it there.
void append_published(std::string& out, const envelope& message);
// Appends the type and the body.
void append_actor_reply(std::string& out, const envelope& message);

// A request's *return path* consists of its frames up to the first empty one; ZeroMQ calls it the envelope. This removes
// it from `frames`, and returns a correlation id that contains it, so the node keeps no state for a request that waits.
[[nodiscard]] result<std::string> take_return_path(frame_list& frames, std::uint64_t request_number);
// Appends nothing if the id is not from `take_return_path`.
void append_return_path(std::string& out, std::string_view correlation_id);

// Returns a pattern for a topic exchange that matches at least the routing keys with this prefix.
[[nodiscard]] std::string topic_pattern(std::string_view prefix);

}  // namespace posthorn::zmtp
