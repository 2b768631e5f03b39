// The envelope reader, which takes what the store, or another node, holds for an envelope.
//
// Beyond not crashing, this must hold: what was read can be built anew from its parts, and the bytes of
// either are read as the same message again. Encryption keeps a message as it is, and no input passes for an
// encrypted one.
#include "mailbox/message/encrypted_envelope.hpp"
#include "mailbox/message/envelope.hpp"
#include "tests/base/test_keys.hpp"

#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <span>
#include <string_view>

using namespace posthorn;

namespace {

void require(bool holds, const char* what) {
  if (holds) return;
  std::fprintf(stderr, "broken: %s\n", what);
  std::abort();
}

std::string_view text_of(std::span<const std::byte> octets) {
  return {reinterpret_cast<const char*>(octets.data()), octets.size()};
}

void require_same(const envelope& a, const envelope& b, const char* what) {
  require(a.exchange() == b.exchange() && a.routing_key() == b.routing_key(), what);
  require(text_of(a.properties()) == text_of(b.properties()) && text_of(a.body()) == text_of(b.body()), what);
  require(a.persistent() == b.persistent(), what);
  require(a.origin() == b.origin() && text_of(a.native()) == text_of(b.native()) && a.text() == b.text(),
          what);
}

const key_ring& fuzzed_keys() {
  static const auto ring = test_key_ring({"/"});
  return *ring;
}

void check_forged(std::span<const std::byte> stored) {
  const auto read = envelope::read_stored(stored);
  if (!read || !(*read)->is_encrypted()) return;
  require(envelope::read(stored).has_error(), "only a store presents an encrypted envelope");
  require(sizes_of(**read).body < stored.size(), "a body is smaller than its record");
  require(decrypt_envelope(*read, fuzzed_keys()).has_error(), "a forged envelope is rejected");
  const auto letter = decrypt_addressed(with_clear_address("to", **read), fuzzed_keys());
  require(!letter || (letter->to == "to" && !letter->message), "an address needs no key");
}

void check_encryption(const envelope& original) {
  encryptor cipher{fuzzed_keys().current("/")};
  const auto stored = envelope::read_stored(encrypt_envelope(original, cipher)->bytes());
  require(stored && sizes_of(**stored) == sizes_of(original), "encryption changes no size");
  const auto clear = decrypt_envelope(*stored, fuzzed_keys());
  require(clear && text_of((*clear)->bytes()) == text_of(original.bytes()), "decryption restores every byte");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::span stored{reinterpret_cast<const std::byte*>(data), size};
  check_forged(stored);
  const auto read = envelope::read(stored);
  if (read.has_error()) {
    require(read.error().code == errc::corrupted && !read.error().text.empty(), "a refusal says why");
    return 0;
  }
  const envelope& original = **read;
  require(text_of(original.bytes()) == text_of(stored), "an envelope keeps the bytes that it was read from");
  require(original.exchange().size() <= envelope::name_size_max, "an exchange's name has its limit");
  require(original.routing_key().size() <= envelope::name_size_max, "a routing key has its limit");

  check_encryption(original);
  const auto rebuilt = copy_envelope(original);
  require_same(original, *rebuilt, "an envelope built from the parts of another is the same message");
  const auto again = envelope::read(rebuilt->bytes());
  require(again.has_value(), "what we build can be read");
  require_same(original, **again, "what we build is read as the same message");
  return 0;
}
