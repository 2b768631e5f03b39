#include "broker/queues/writing/shared_ciphertexts.hpp"

#include "tests/base/test_keys.hpp"

#include <catch2/catch_test_macros.hpp>

#include <string>
#include <vector>

namespace shared_ciphertexts_test {

using namespace posthorn;

namespace {

struct with_keys {
  std::shared_ptr<key_ring> keys = test_key_ring({"/", "other"});
  encryptor cipher{keys->current("/")};
};

envelope_ptr secret_message(std::string_view body = "secret body") {
  return make_envelope("", "", {}, true, std::as_bytes(std::span{body}));
}

std::string stored_text(const envelope_ptr& message) {
  return {reinterpret_cast<const char*>(message->bytes().data()), message->bytes().size()};
}

}  // namespace

TEST_CASE_METHOD(with_keys, "mailboxes share the ciphertext of a fanned-out message", "[queue]") {
  shared_ciphertexts shared;
  const auto message = fanned_out(secret_message(), 5);
  auto first = shared.encrypt(message, cipher);
  const auto stored = stored_text(first);
  CHECK(first->fan_out_number() == 5);
  shared.sweep();
  CHECK(shared.encrypt(message, cipher).get() == first.get());
  first.reset();
  shared.sweep();
  CHECK_FALSE(message->is_shared());
  CHECK(stored_text(shared.encrypt(message, cipher)) == stored);
  encryptor other{keys->current("other")};
  CHECK(stored_text(shared.encrypt(message, other)) != stored);

  // The nonce of another message differs, even if the fan-out number repeats.
  const auto next = shared.encrypt(fanned_out(secret_message("secret bodY"), 5), cipher);
  CHECK(stored_text(next).substr(32, 16) != stored.substr(32, 16));
}

TEST_CASE_METHOD(with_keys, "shared ciphertexts are released under load without a sweep", "[queue]") {
  shared_ciphertexts shared;
  std::vector<envelope_ptr> messages;
  for (std::uint32_t number = 1; number <= 20; ++number) {
    messages.push_back(fanned_out(secret_message(std::string(100'000, '.')), number));
    REQUIRE(shared.encrypt(messages.back(), cipher)->is_encrypted());
  }
  CHECK_FALSE(messages.front()->is_shared());
}

}  // namespace shared_ciphertexts_test
