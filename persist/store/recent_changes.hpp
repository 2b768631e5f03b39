// The net effect of the mailbox changes that are in the log but not yet in the tables (store_log.cpp). A
// message that was both written and erased in that time is dropped here, and never reaches the tables.
// recent_actors.hpp has the records of actors.
//
// Ownership   a plain value. It shares ownership of its messages, which keeps them in memory.
#pragma once

#include "base/ring.hpp"
#include "mailbox/message/ids.hpp"
#include "mailbox/queue/mailbox_effects.hpp"
#include "persist/tables/actor_records.hpp"

#include <cstddef>
#include <cstdint>
#include <unordered_map>
#include <utility>
#include <vector>

namespace posthorn {

class recent_changes {
public:
  // Adds the next appends and erasures of one mailbox that became durable.
  void add(mailbox_id mailbox, const journal_batch& batch);
  // Adds the messages that a turn sends, and erases those of the actors that it removes.
  void add(const atomic_writes& turn);
  // Also frees the memory of mailboxes that have no changes left.
  void clear() noexcept;

  [[nodiscard]] bool empty() const noexcept { return mailbox_count_ == 0; }
  // The number of mailboxes that have changes left.
  [[nodiscard]] std::size_t mailbox_count() const noexcept { return mailbox_count_; }
  // The size of the messages in bytes.
  [[nodiscard]] std::size_t size() const noexcept { return size_; }
  // How much the tables may grow when the changes are written: see growth_of.
  [[nodiscard]] std::uint64_t growth() const noexcept;

  // Returns one batch for each mailbox, in id order.
  [[nodiscard]] std::vector<std::pair<mailbox_id, journal_batch>> batches() const;
  // Up to `count_max` messages of a mailbox, in order.
  [[nodiscard]] std::vector<journal_append> messages(mailbox_id mailbox, sequence_range where,
                                                     std::size_t count_max) const;
  // Returns the ranges of erased messages that may still be in the tables.
  [[nodiscard]] std::vector<sequence_range> erasures(mailbox_id mailbox) const;

private:
  struct changes {
    ring<journal_append> messages;  // in order; erased ones after the first have no envelope
    std::vector<sequence_range> erasures;
    sequence last_erased{};  // no range of `erasures` goes beyond this

    [[nodiscard]] bool empty() const noexcept { return messages.empty() && erasures.empty(); }
    // Returns the index of the first message whose sequence is at least `at`.
    [[nodiscard]] std::size_t index_of(sequence at) const noexcept;
  };

  void append(changes& its, const journal_append& one);
  void erase(changes& its, sequence_range range);

  std::unordered_map<mailbox_id, changes> mailboxes_;
  std::size_t mailbox_count_ = 0, size_ = 0;
  std::uint64_t growth_ = 0;
};

}  // namespace posthorn
