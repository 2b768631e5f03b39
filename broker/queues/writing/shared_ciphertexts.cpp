#include "broker/queues/writing/shared_ciphertexts.hpp"

#include "mailbox/message/encrypted_envelope.hpp"

namespace posthorn {

envelope_ptr shared_ciphertexts::encrypt(const envelope_ptr& message, encryptor& cipher) {
  constexpr std::size_t unswept_size_max = std::size_t{1} << 20U;
  if (!message->is_fanned_out()) return encrypt_envelope(*message, cipher);
  const auto key = cipher.key().id;
  std::unique_lock held{mutex_};
  if (const auto found = entries_.find(message.get()); found != entries_.end() && found->second.key == key)
    return found->second.encrypted;
  held.unlock();
  const auto made = encrypt_envelope(*message, cipher);
  held.lock();
  if (size_ > 2 * size_after_sweep_ + unswept_size_max) sweep_locked();
  auto& known = entries_[message.get()];
  if (!known.clear) size_ += message->footprint() + made->footprint();
  if (!known.clear || known.key != key) known = {message, made, key};
  return known.encrypted;
}

void shared_ciphertexts::sweep() {
  const std::lock_guard guard{mutex_};
  sweep_locked();
}

void shared_ciphertexts::sweep_locked() {
  std::erase_if(entries_, [this](const auto& one) {
    const entry& known = one.second;
    if (known.clear->is_shared() && known.encrypted->is_shared()) return false;
    size_ -= known.clear->footprint() + known.encrypted->footprint();
    return true;
  });
  size_after_sweep_ = size_;
}

}  // namespace posthorn
