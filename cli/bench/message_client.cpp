#include "cli/bench/message_client.hpp"

namespace posthorn {

result<void> message_client::send_subscription(std::string_view request) {
  // The messages of an earlier run may arrive before the response, and must not be skipped.
  if (options_.keep) return send(request);
  return call(request, event::kind::subscribed, "a confirmation of the subscription");
}

result<void> message_client::discard_input() {
  for (std::string acks;; acks.clear()) {
    const auto read = next(acks);
    if (!read) return read.error();
    if (read->what == event::kind::none) return {};
  }
}

result<void> message_client::call(std::string_view request, event::kind response,
                                  std::string_view response_name) {
  if (auto sent = send(request); !sent) return sent;
  const auto since = std::chrono::steady_clock::now();
  for (std::string acks;; acks.clear()) {
    const auto read = next(acks);
    if (!read) return read.error();
    if (read->what == response) return {};
    if (read->what != event::kind::none) continue;
    if (auto ok = await(response_name, since); !ok) return ok;
  }
}

}  // namespace posthorn
