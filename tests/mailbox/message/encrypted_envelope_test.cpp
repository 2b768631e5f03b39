#include "mailbox/message/encrypted_envelope.hpp"

#include "mailbox/queue/encrypted_annotations.hpp"
#include "tests/base/test_keys.hpp"

#include <catch2/catch_test_macros.hpp>

#include <string>
#include <vector>

namespace encrypted_envelope_test {

using namespace posthorn;

namespace {

std::span<const std::byte> raw(std::string_view text) { return std::as_bytes(std::span{text}); }

std::string stored_text(const envelope_ptr& message) {
  return {reinterpret_cast<const char*>(message->bytes().data()), message->bytes().size()};
}

// Its only property is the priority 7.
envelope_ptr secret_message(std::string_view body = "secret body") {
  return make_envelope("secret exchange", "secret key", raw({"\x08\0\7", 3}), true, raw(body),
                       {true, true, 3}, {message_origin::mqtt, raw("secret metadata"), true});
}

struct with_keys {
  std::shared_ptr<key_ring> keys = test_key_ring({"/", "other"});
  encryptor cipher{keys->current("/")};

  [[nodiscard]] result<envelope_ptr> read_back(const std::string& stored) const {
    const auto read = envelope::read_stored(raw(stored));
    return read ? decrypt_envelope(*read, *keys) : read;
  }
};

}  // namespace

TEST_CASE_METHOD(with_keys, "an encrypted envelope shows only sizes and priority", "[envelope]") {
  const auto message = secret_message();
  const auto encrypted = encrypt_envelope(*message, cipher);
  CHECK(stored_text(encrypted).find("secret") == std::string::npos);
  CHECK(encrypted->bytes().size() == message->bytes().size() + encrypted_envelope_overhead);
  CHECK(sizes_of(*encrypted) == sizes_of(*message));
  CHECK(sizes_of(*encrypted).priority == 7);
  CHECK(stored_text(read_back(stored_text(encrypted)).value()) == stored_text(message));
  CHECK(stored_text(read_back(stored_text(message)).value()) == stored_text(message));
  CHECK(stored_text(encrypt_envelope(*message, cipher)) != stored_text(encrypted));
}

TEST_CASE_METHOD(with_keys, "no bit of an encrypted envelope can change unnoticed", "[envelope]") {
  const auto stored = stored_text(encrypt_envelope(*secret_message(), cipher));
  for (std::size_t bit = 0; bit < stored.size() * 8; ++bit) {
    auto altered = stored;
    altered[bit / 8] = static_cast<char>(altered[bit / 8] ^ (1 << (bit % 8)));
    CAPTURE(bit);
    REQUIRE(read_back(altered).has_error());
    REQUIRE(read_back(stored.substr(0, bit / 8)).has_error());
  }
}

TEST_CASE_METHOD(with_keys, "only a store can present an encrypted envelope", "[envelope]") {
  const auto encrypted = encrypt_envelope(*secret_message(), cipher);
  CHECK(envelope::read(encrypted->bytes()).has_error());
  const auto carrier = stored_text(secret_message(stored_text(encrypted)));
  CHECK(stored_text(read_back(carrier).value()) == carrier);
  CHECK_THROWS(copy_envelope(*encrypted));
}

TEST_CASE_METHOD(with_keys, "the address of an encrypted message needs no key", "[envelope]") {
  const auto stored = with_clear_address("queue", *encrypt_envelope(*secret_message(), cipher));
  CHECK(stored_text(read_back(stored_text(stored)).value()) ==
        stored_text(with_address("queue", *secret_message())));
  const auto others = test_key_ring({"/"});
  const auto letter = decrypt_addressed(stored, *others).value();
  CHECK(letter.to == "queue");
  CHECK_FALSE(letter.message);
  CHECK(is_unknown_key(decrypt_envelope(stored, *others).error()));
  CHECK(decrypt_if_possible(stored, *others).value()->is_encrypted());
}

TEST_CASE_METHOD(with_keys, "encrypted and clear annotations mix", "[envelope]") {
  std::vector<past_deliveries::returned_message> original(3);
  original[0].change.annotations = original[2].change.annotations = "\xC1 secret";
  auto stored = original;
  encrypt_annotations(std::span{stored}.first(2), cipher);
  CHECK(stored[0].change.annotations.find("secret") == std::string::npos);
  CHECK(stored[1].is_nothing());
  auto altered = stored;
  altered[0].change.annotations.back() ^= 1;
  CHECK(check_annotations(altered, *keys).has_error());
  REQUIRE(decrypt_annotations(stored, *keys).has_value());
  CHECK(stored == original);
}

}  // namespace encrypted_envelope_test
