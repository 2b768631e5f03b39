#include "mailbox/kafka/topic_encryption.hpp"

#include "base/key_ring.hpp"
#include "mailbox/kafka/group_records.hpp"
#include "mailbox/kafka/record_batch.hpp"
#include "mailbox/kafka/transaction_records.hpp"

namespace posthorn::kafka {
namespace {

// It takes the place of the format number, with which every record of a group begins.
constexpr char encrypted_group_mark = '\x81';

std::string_view batch_chars(std::span<const std::byte> batch) noexcept {
  return {reinterpret_cast<const char*>(batch.data()), batch.size()};
}

result<std::string> batch_plaintext(std::span<const std::byte> stored, const key_ring& keys) {
  const auto all = batch_chars(stored);
  if (all.size() < encrypted_batch_overhead + batch_header_size || !all.starts_with(encrypted_batch_mark))
    return corrupted("an encrypted batch is malformed");
  return keys.decrypt(content_kind::record_batch, all.substr(encrypted_batch_mark.size()));
}

result<void> check_batch_crc(std::span<const std::byte> batch) {
  if (!is_intact_batch(batch)) return corrupted("it has a wrong CRC");
  return {};
}

}  // namespace

bool is_encrypted_batch(std::span<const std::byte> stored) noexcept {
  if (stored.size() < encrypted_batch_mark.size()) return false;
  // No clear batch has this magic, or a length of zero. Either counts, so that an altered mark is damage too.
  const auto all = batch_chars(stored);
  return all[batch_prefix_size] == encrypted_batch_mark.back() ||
         all.starts_with(encrypted_batch_mark.substr(0, batch_prefix_size));
}

std::size_t decrypted_batch_size(std::span<const std::byte> stored) noexcept {
  if (!is_encrypted_batch(stored) || stored.size() < encrypted_batch_overhead) return stored.size();
  return stored.size() - encrypted_batch_overhead;
}

envelope_ptr encrypt_record_batch(const envelope& batch, encryptor& cipher) {
  expects(!is_encrypted_batch(batch.body()), "a batch is encrypted once");
  const auto ciphertext = cipher.encrypt(content_kind::record_batch, batch_chars(batch.body()));
  envelope_builder out{{}, {}, {}, true, encrypted_batch_mark.size() + ciphertext.size()};
  out.append_body(std::as_bytes(std::span{encrypted_batch_mark}));
  out.append_body(std::as_bytes(std::span{ciphertext}));
  return out.finish();
}

result<envelope_ptr> decrypt_record_batch(std::span<const std::byte> stored, const key_ring& keys) {
  if (!is_encrypted_batch(stored)) return make_envelope({}, {}, {}, true, stored);
  const auto batch = batch_plaintext(stored, keys);
  if (!batch) return batch.error();
  return make_envelope({}, {}, {}, true, std::as_bytes(std::span{*batch}));
}

result<void> check_stored_batch(std::span<const std::byte> stored, const key_ring* keys) {
  if (!is_encrypted_batch(stored)) return check_batch_crc(stored);
  if (keys == nullptr) return {};
  const auto batch = batch_plaintext(stored, *keys);
  if (!batch) return batch.error();
  return check_batch_crc(std::as_bytes(std::span{*batch}));
}

std::string encrypt_group_record(std::string_view value, encryptor& cipher) {
  if (value.empty()) return {};
  return encrypted_group_mark + cipher.encrypt(content_kind::topic_record, value);
}

result<std::string> decrypt_group_record(std::string_view key, std::string value, const key_ring& keys) {
  const bool is_of_group =
      key.starts_with(group_key_prefix) || key.starts_with(offset_key_prefix) || is_transaction_key(key);
  if (!is_of_group || !value.starts_with(encrypted_group_mark)) return value;
  return keys.decrypt(content_kind::topic_record, std::string_view{value}.substr(1));
}

}  // namespace posthorn::kafka
