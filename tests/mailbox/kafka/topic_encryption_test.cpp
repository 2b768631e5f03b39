#include "mailbox/kafka/topic_encryption.hpp"

#include "mailbox/kafka/group_records.hpp"
#include "mailbox/kafka/record_batch.hpp"
#include "tests/base/test_keys.hpp"

#include <catch2/catch_test_macros.hpp>

#include <algorithm>

namespace posthorn::kafka::encryption_tests {

struct encrypted_sample {
  static envelope_ptr one_record() {
    std::string records;
    append_record(records, 0, 0, "key", "secret");
    return make_batch({.count = 1}, records);
  }

  std::shared_ptr<key_ring> keys = test_key_ring({"/"});
  encryptor cipher{keys->current("/")};
  envelope_ptr clear = one_record(), stored = encrypt_record_batch(*clear, cipher);
};

TEST_CASE("a record batch is read as it was written, with or without encryption") {
  encrypted_sample s;
  for (const auto& one : {s.clear, s.stored}) {
    CHECK(std::ranges::equal(decrypt_record_batch(one->body(), *s.keys).value()->body(), s.clear->body()));
    CHECK(decrypted_batch_size(one->body()) == s.clear->body().size());
    CHECK(check_stored_batch(one->body(), s.keys.get()).has_value());
    CHECK(check_stored_batch(one->body(), nullptr).has_value());
  }
  CHECK_FALSE(std::ranges::equal(encrypt_record_batch(*s.clear, s.cipher)->body(), s.stored->body()));
  CHECK(is_unknown_key(decrypt_record_batch(s.stored->body(), key_ring{}).error()));
  CHECK(std::get<failure>(check_batch(s.stored, {}, 0)).code == error_code::invalid_record);
}

TEST_CASE("every changed or missing byte of an encrypted record batch is noticed") {
  const encrypted_sample s;
  const auto stored = s.stored->body();
  for (std::size_t at = 0; at < stored.size(); ++at) {
    CAPTURE(at);
    std::vector<std::byte> altered{stored.begin(), stored.end()};
    altered[at] ^= std::byte{0x80};
    REQUIRE(check_stored_batch(altered, s.keys.get()).has_error());
    REQUIRE(check_stored_batch(stored.first(at), s.keys.get()).has_error());
    REQUIRE(decrypt_record_batch(altered, *s.keys).has_error());
  }
}

TEST_CASE("only the encrypted records of consumer groups are decrypted") {
  encrypted_sample s;
  const auto key = group_record_key(1), value = group_record_value("secret", 0, {});
  const auto stored = encrypt_group_record(value, s.cipher);
  CHECK(stored.find("secret") == std::string::npos);
  CHECK(decrypt_group_record(key, stored, *s.keys).value() == value);
  CHECK(decrypt_group_record(offset_record_key(1, {}, 0), stored, *s.keys).value() == value);
  CHECK(decrypt_group_record(key, value, *s.keys).value() == value);
  CHECK(decrypt_group_record("log", stored, *s.keys).value() == stored);
  CHECK(decrypt_group_record(key, stored + 'x', *s.keys).error().code == errc::corrupted);
  CHECK(encrypt_group_record({}, s.cipher).empty());
}

}  // namespace posthorn::kafka::encryption_tests
