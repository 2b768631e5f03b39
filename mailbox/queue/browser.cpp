#include "mailbox/queue/browser.hpp"

#include <algorithm>
#include <utility>

namespace posthorn {

std::vector<delivery> queue_browser::read(const mailbox& box, const mailbox::store_reader& store,
                                          scan_budget& budget, std::int64_t now) {
  constexpr std::size_t page_count_max = 250;
  std::vector<delivery> copies;
  while (can_read() && !budget.is_spent()) {
    const auto count = std::min(page_count_max, budget.count_left());
    auto page = box.look(spec.browse_from, count, store);
    // The page omits stored messages that have left the queue, although they were read.
    if (page.messages.empty() && page.next) budget.count += count;
    for (const auto& one : page.messages) budget.spend(one.message->footprint());
    for (auto& one : page.messages) {
      spec.browse_from = one.at;
      if (!can_read()) return copies;
      if (one.state != message_state::ready || (one.expires_at != 0 && one.expires_at <= now)) continue;
      if (spec.selector && !spec.selector->matches(*one.message)) continue;
      one.message = box.annotated(one.at, std::move(one.message));
      spec.spend_credit(*one.message);
      copies.push_back({spec.id, one.at, std::move(one.message), one.redelivered, one.failures, one.failures,
                        false, one.expires_at});
    }
    spec.browse_from = page.next.value_or(sequence{last.value + 1});
  }
  return copies;
}

}  // namespace posthorn
