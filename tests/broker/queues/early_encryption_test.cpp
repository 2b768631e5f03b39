#include "broker/queues/writing/early_encryption.hpp"

#include "mailbox/message/encrypted_envelope.hpp"
#include "tests/base/test_keys.hpp"

#include <catch2/catch_test_macros.hpp>

#include <string>
#include <vector>

namespace early_encryption_test {

using namespace posthorn;

TEST_CASE("early encryption prepares one batch, and never swaps messages", "[queue]") {
  const auto keys = test_key_ring({"/"});
  encryptor cipher{keys->current("/")};
  shared_ciphertexts shared;
  early_encryption early;
  std::vector<envelope_ptr> messages;
  for (std::uint64_t at = 1; at <= 4; ++at)
    early.add({at}, messages.emplace_back(make_envelope("", std::to_string(at), {}, true, {})));
  early.encrypt(shared, cipher, 2 * messages.front()->bytes().size());

  journal_batch batch;
  std::string expected;
  SECTION("all are written") {
    batch.appends = {{{1}, messages[0]}, {{2}, messages[1]}, {{3}, messages[2]}};
    expected = "1 encrypted, 2 encrypted, 3 clear, ";
  }
  SECTION("the first was acknowledged") {
    batch.appends = {{{2}, messages[1]}, {{3}, messages[2]}};
    expected = "2 encrypted, 3 clear, ";
  }
  SECTION("the first was rejected, and got no sequence") {
    batch.appends = {{{1}, messages[1]}, {{2}, messages[2]}};
    expected = "2 clear, 3 clear, ";
  }
  early.apply(batch);
  std::string found;
  for (const auto& one : batch.appends) {
    found += decrypt_envelope(one.message, *keys).value()->routing_key();
    found += one.message->is_encrypted() ? " encrypted, " : " clear, ";
  }
  CHECK(found == expected);
  CHECK_FALSE(messages.front()->is_shared());
}

}  // namespace early_encryption_test
