#include "base/secret_key.hpp"

#include "base/result.hpp"

#include <sodium.h>

#include <cstring>
#include <mutex>
#include <new>

namespace posthorn {

namespace {

// Each call of sodium_malloc takes four memory mappings, of which a process has about 65,000. So keys share
// blocks, which are never freed. A free slot contains the address of the next one.
class key_slots {
public:
  unsigned char* take() {
    const std::lock_guard guard{mutex_};
    if (first_free_ == nullptr) add_block();
    auto* slot = first_free_;
    std::memcpy(&first_free_, slot, sizeof first_free_);
    return slot;
  }

  void release(unsigned char* slot) {
    sodium_memzero(slot, secret_key::size);
    const std::lock_guard guard{mutex_};
    link(slot);
  }

private:
  void add_block() {
    constexpr std::size_t slot_count = 500;
    expects(sodium_init() >= 0, "libsodium starts");
    auto* block = static_cast<unsigned char*>(sodium_allocarray(slot_count, secret_key::size));
    if (block == nullptr) throw std::bad_alloc{};
    for (std::size_t i = 0; i < slot_count; ++i) link(block + i * secret_key::size);
  }

  void link(unsigned char* slot) {
    std::memcpy(slot, &first_free_, sizeof first_free_);
    first_free_ = slot;
  }

  std::mutex mutex_;
  unsigned char* first_free_ = nullptr;
};

key_slots& all_key_slots() {
  static key_slots slots;
  return slots;
}

}  // namespace

secret_key::secret_key()
    : bytes_{all_key_slots().take(), [](unsigned char* slot) { all_key_slots().release(slot); }} {}

secret_key secret_key::random() {
  secret_key out;
  randombytes_buf(out.bytes_.get(), size);
  return out;
}

secret_key secret_key::of(std::string_view bytes) {
  expects(bytes.size() == size, "a key has 32 bytes");
  secret_key out;
  std::memcpy(out.bytes_.get(), bytes.data(), size);
  return out;
}

secret_key secret_key::derive(std::string_view purpose, std::string_view input) const {
  secret_key out;
  crypto_generichash_state state;
  crypto_generichash_init(&state, bytes_.get(), size, size);
  for (const auto part : {purpose, std::string_view{"\0", 1}, input})
    crypto_generichash_update(&state, reinterpret_cast<const unsigned char*>(part.data()), part.size());
  crypto_generichash_final(&state, out.bytes_.get(), size);
  sodium_memzero(&state, sizeof state);
  return out;
}

wipe_guard::~wipe_guard() { sodium_memzero(text_.data(), text_.size()); }

}  // namespace posthorn
