// A record batch, whose length and CRC are corrected first. The same bytes are also read as a partition's records.
//
// Beyond not crashing, this must hold:
//   1. An accepted batch is accepted again unchanged.
//   2. Each of its records becomes a valid message, which keeps its body on the way through another record.
//   3. No accepted batch looks encrypted, and only a batch that the node has encrypted is decrypted.
#include "mailbox/kafka/crc32c.hpp"
#include "mailbox/kafka/partition_log.hpp"
#include "mailbox/kafka/record_message.hpp"
#include "mailbox/kafka/topic_encryption.hpp"
#include "mailbox/message/properties.hpp"
#include "tests/base/test_keys.hpp"
#include "tests/fuzz/invariant.hpp"

#include <algorithm>

using namespace posthorn;
using namespace posthorn::kafka;
using posthorn::fuzz::require;

namespace {

void convert(const record_view& record, bool is_from_node) {
  const auto message =
      message_of_record("topic", {.is_from_node = is_from_node}, record, feed_marks{"topic-0"});
  require(decode_properties(message->properties()).has_value(), "the properties are valid");
  std::string records;
  append_message(records, 0, *message, [](const field_value& value) { return to_string(value); });
  auto reader = record_reader::open(make_batch({.count = 1}, records)).value();
  const auto again = reader.next();
  require(again && again->value == record.value, "the value is the same");
}

void encrypt_and_decrypt(const envelope& batch, const key_ring& keys) {
  require(!is_encrypted_batch(batch.body()), "a producer cannot forge the mark");
  encryptor cipher{keys.current("/")};
  const auto again = decrypt_record_batch(encrypt_record_batch(batch, cipher)->body(), keys).value();
  require(std::ranges::equal(again->body(), batch.body()), "decryption returns the batch");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  std::string input{data, data + size};
  (void)log_state::read(input);
  (void)producer_state::read(input);
  (void)participant_entry::read(input);
  (void)read_aborted_range(input);
  const auto all = std::as_bytes(std::span{input});
  static const auto keys = test_key_ring({"/"});
  require(decrypt_record_batch(all, *keys).has_error() == is_encrypted_batch(all),
          "a forged ciphertext is rejected");
  require(decrypted_batch_size(all) <= size, "decryption adds no bytes");
  if (size >= batch_header_size) {
    big_endian::store(&input[8], static_cast<std::uint32_t>(size - 12));
    big_endian::store(&input[17], crc32c(all.subspan(21)));
  }
  const auto checked = check_batch(make_envelope({}, {}, {}, true, all), {}, 0, std::size_t{1} << 18U);
  const auto* const batch = std::get_if<envelope_ptr>(&checked);
  if (batch == nullptr || !*batch) return 0;
  require(std::get<envelope_ptr>(check_batch(*batch, {}, 0)) == *batch, "a checked batch stays as it is");
  encrypt_and_decrypt(**batch, *keys);
  for (auto reader = record_reader::open(*batch).value(); const auto record = reader.next();) {
    convert(*record, false);
    convert(*record, true);
  }
  return 0;
}
