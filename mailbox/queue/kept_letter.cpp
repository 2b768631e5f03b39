#include "mailbox/queue/kept_letter.hpp"

#include "mailbox/queue/dead_letter.hpp"

#include <algorithm>

namespace posthorn {

std::string_view to_string(keep_reason reason) noexcept {
  switch (reason) {
    case keep_reason::no_queue: return "no_queue";
    case keep_reason::refused: return "refused";
    case keep_reason::delivery_limit: return "delivery_limit";
    case keep_reason::no_route: return "no_route";
    case keep_reason::queue_full: return "queue_full";
    case keep_reason::no_kind: return "no_kind";
    case keep_reason::undeliverable: return "undeliverable";
    case keep_reason::rejected: return "rejected";
  }
  return {};
}

envelope_ptr make_kept_letter(const envelope& message, const keeping& why, std::chrono::seconds date) {
  death event;
  event.queue = why.queue;
  event.time = date;
  event.exchange = message.exchange();
  event.dead_lettered_before = message.dead_lettered();
  event.failures = std::max(why.failures, message.failures());
  event.text = why.text;
  event.kept_for = to_string(why.reason);
  auto letter = make_dead_letter(message, event);
  return letter ? *std::move(letter) : copy_envelope(message, {.persistent = true});
}

refusal kept_queue_is_reserved() {
  return {refusal::kind::access_refused,
          "queue " + quoted_name(kept_queue) + " is reserved: only the broker puts messages there"};
}

mailbox_rules kept_queue_rules(std::uint64_t size_max) {
  mailbox_rules rules;
  rules.size_max = size_max;
  rules.on_overflow = mailbox_rules::overflow::reject_publish;
  rules.keeps_letters = true;
  return rules;
}

}  // namespace posthorn
