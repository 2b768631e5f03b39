// Key files, wrapped keys and ciphertexts: the input is tried as each.
//
// Beyond not crashing, this must hold:
//   1. An accepted key file has a key, and not too many.
//   2. A wrapped key has only one text.
//   3. The input cannot be decrypted, even after a valid key id. Its own ciphertext can.
#include "tests/base/test_keys.hpp"

#include <cstddef>
#include <cstdint>

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace posthorn;
  const std::string_view in{reinterpret_cast<const char*>(data), size};
  if (master_keys keys; keys.add(in))
    expects(!keys.empty() && keys.ids().size() <= master_keys::count_max, "rule 1");

  static const auto ring = test_key_ring({"/"});
  if (const auto key = wrapped_key::of_text(in)) expects(key->text() == in, "rule 2");
  if (const auto key = wrapped_key::in_record(in)) expects(!ring->put("other", *key), "rule 3");

  constexpr auto kind = content_kind::message;
  const auto own = encryptor{ring->current("/")}.encrypt(kind, in);
  const auto forged = own.substr(0, 8) + std::string{in};
  expects(!ring->decrypt(kind, in) && !ring->decrypt(kind, forged) && !ring->put("other", {1, forged}),
          "rule 3");
  expects(ring->decrypt(kind, own).value() == in, "rule 3");
  return 0;
}
