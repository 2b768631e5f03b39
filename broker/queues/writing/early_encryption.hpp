// Encrypts the messages of a mailbox's next batch while the journal writes the current one. Otherwise the disk
// would be idle during each encryption. It is only a cache: the journal encrypts every message that it misses.
// Without a consumer, it raises the rate at 1 KiB from 70,000/s to 89,000/s.
//
// Threads   the mailbox's actor.
#pragma once

#include "broker/queues/writing/shared_ciphertexts.hpp"
#include "mailbox/queue/mailbox_effects.hpp"

#include <cstddef>
#include <deque>
#include <utility>

namespace posthorn {

class early_encryption {
public:
  static constexpr std::size_t waiting_size_max = std::size_t{16} << 20U;

  // Sequences grow. The mailbox may give the message a lower one, or drop it.
  void add(sequence at, const envelope_ptr& message) {
    if (waiting_.size < waiting_size_max) waiting_.push({at, message, nullptr});
  }

  // Encrypts the oldest messages until `size_max` bytes are ready.
  void encrypt(shared_ciphertexts& shared, encryptor& cipher, std::size_t size_max) {
    while (!waiting_.entries.empty()) {
      const bool is_dropped = !waiting_.entries.front().clear->is_shared();
      if (!is_dropped && ready_.size >= size_max) return;
      auto next = waiting_.pop();
      if (is_dropped) continue;
      next.encrypted = shared.encrypt(next.clear, cipher);
      ready_.push(std::move(next));
    }
  }

  // Replaces the batch's messages that are ready, and forgets all messages up to its last one.
  void apply(journal_batch& batch) {
    for (auto& one : batch.appends) {
      while (ready_.has_up_to(one.at)) {
        if (auto next = ready_.pop(); next.clear == one.message) one.message = std::move(next.encrypted);
      }
      while (waiting_.has_up_to(one.at)) waiting_.pop();
    }
  }

private:
  struct entry {
    sequence at{};
    envelope_ptr clear, encrypted;
  };
  struct entry_list {
    std::deque<entry> entries;
    std::size_t size = 0;  // bytes of the clear envelopes

    [[nodiscard]] bool has_up_to(sequence last) const {
      return !entries.empty() && entries.front().at <= last;
    }
    void push(entry one) {
      size += one.clear->bytes().size();
      entries.push_back(std::move(one));
    }
    entry pop() {
      auto out = std::move(entries.front());
      entries.pop_front();
      size -= out.clear->bytes().size();
      return out;
    }
  };

  entry_list ready_, waiting_;
};

}  // namespace posthorn
