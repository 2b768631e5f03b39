// A browser reads copies of a mailbox's ready messages in the order of their sequences, and changes nothing.
//
// Threads   a plain value.
#pragma once

#include "mailbox/queue/mailbox.hpp"

#include <vector>

namespace posthorn {

struct queue_browser {
  consumer_spec spec;  // `browse_from` and `credit` change as it reads.
  sequence last{};     // It ends with this message, unless its owner raises this.

  [[nodiscard]] bool is_done() const noexcept { return last < spec.browse_from; }
  [[nodiscard]] bool can_read() const noexcept { return !is_done() && spec.has_credit(); }
  [[nodiscard]] std::uint64_t unread_max() const noexcept {
    return is_done() ? 0 : last.value - spec.browse_from.value + 1;
  }
  // Returns the next copies, as far as credit and budget allow.
  [[nodiscard]] std::vector<delivery> read(const mailbox& box, const mailbox::store_reader& store,
                                           scan_budget& budget, std::int64_t now);
};

}  // namespace posthorn
