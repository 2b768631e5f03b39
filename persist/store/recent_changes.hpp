// The changes of mailboxes that stand in the log and not yet in the tables (store_log.cpp), as what is left of them: a message
// that was written and erased since then is in none of both, and never comes into the tables.
//
// Ownership   a plain value. It shares the messages that it has, which stay in memory meanwhile.
#pragma once

#include "base/ring.hpp"
#include "mailbox/message/ids.hpp"
#include "mailbox/queue/mailbox_effects.hpp"

#include <cstddef>
#include <cstdint>
#include <unordered_map>
#include <utility>
#include <vector>

namespace posthorn {

class recent_changes {
public:
  // Appends and erasures of one mailbox, the next ones that became durable.
  void add(mailbox_id mailbox, const journal_batch& batch);
  // Also gives back the memory of mailboxes that have nothing left.
  void clear() noexcept;

  [[nodiscard]] bool empty() const noexcept { return mailbox_count_ == 0; }
  // Counts those that have something left.
  [[nodiscard]] std::size_t mailbox_count() const noexcept { return mailbox_count_; }
  // Octets of the messages.
  [[nodiscard]] std::size_t size() const noexcept { return size_; }
  // How much larger the tables may become by them: see growth_of.
  [[nodiscard]] std::uint64_t growth() const noexcept { return growth_; }

  // One for each mailbox, in the order of their ids.
  [[nodiscard]] std::vector<std::pair<mailbox_id, journal_batch>> batches() const;
  // Up to `count_max` messages of a mailbox, in order.
  [[nodiscard]] std::vector<journal_append> messages(mailbox_id mailbox, sequence_range where,
                                                     std::size_t count_max) const;
  // Messages that may stand in the tables and are gone.
  [[nodiscard]] std::vector<sequence_range> erasures(mailbox_id mailbox) const;

private:
  struct changes {
    ring<journal_append> messages;  // in order; behind the first, those that are erased have no envelope
    std::vector<sequence_range> erasures;

    [[nodiscard]] bool empty() const noexcept { return messages.empty() && erasures.empty(); }
    // The index of the first message that is not before this one.
    [[nodiscard]] std::size_t index_of(sequence at) const noexcept;
  };

  void erase(changes& its, sequence_range range);

  std::unordered_map<mailbox_id, changes> mailboxes_;
  std::size_t mailbox_count_ = 0, size_ = 0;
  std::uint64_t growth_ = 0;
};

}  // namespace posthorn
