// Lets all mailboxes that write one fanned-out message share its encrypted envelope. Without this, a message for a
// thousand queues would be encrypted a thousand times, and be in memory as often.
//
// Threads   any.
// Limits    it holds twice the bytes that were in use at the last sweep, plus 1 MiB and one message.
#pragma once

#include "base/cipher.hpp"
#include "mailbox/message/envelope.hpp"

#include <cstddef>
#include <mutex>
#include <unordered_map>

namespace posthorn {

class shared_ciphertexts {
public:
  // Returns the same bytes as `encrypt_envelope`.
  [[nodiscard]] envelope_ptr encrypt(const envelope_ptr& message, encryptor& cipher);
  // Releases the messages that no mailbox has any more, or that no journal is writing.
  void sweep();

private:
  struct entry {
    envelope_ptr clear, encrypted;
    key_id key;
  };

  void sweep_locked();

  std::mutex mutex_;
  std::unordered_map<const envelope*, entry> entries_;
  std::size_t size_ = 0, size_after_sweep_ = 0;
};

}  // namespace posthorn
