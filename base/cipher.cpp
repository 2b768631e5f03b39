#include "base/cipher.hpp"

#include "base/result.hpp"

#include <sodium.h>
#include <boost/endian/conversion.hpp>

#include <algorithm>
#include <utility>

namespace posthorn {

namespace {

// The cipher's nonce of 24 bytes is the end of the header, and so includes two thirds of the key id.
constexpr std::size_t key_id_size = 12, cipher_header_size = 28,
                      cipher_nonce_offset = cipher_header_size - crypto_aead_xchacha20poly1305_ietf_NPUBBYTES;
static_assert(cipher_header_size + crypto_aead_xchacha20poly1305_ietf_ABYTES == cipher_overhead);

const unsigned char* cipher_input(std::string_view bytes) {
  return reinterpret_cast<const unsigned char*>(bytes.data());
}

std::array<unsigned char, key_id_size + 1> associated_data(const unsigned char* header, content_kind kind) {
  std::array<unsigned char, key_id_size + 1> out{};
  std::copy_n(header, key_id_size, out.begin());
  out.back() = static_cast<unsigned char>(kind);
  return out;
}

void encrypt_with(const data_key& key, const std::array<unsigned char, 16>& nonce, content_kind kind,
                  std::string_view plaintext, std::span<char> out) {
  expects(out.size() == plaintext.size() + cipher_overhead, "the buffer has the size of the ciphertext");
  auto* header = reinterpret_cast<unsigned char*>(out.data());
  boost::endian::store_little_u32(header, key.id.root);
  boost::endian::store_little_u32(header + 4, key.id.master);
  boost::endian::store_little_u32(header + 8, key.id.generation);
  std::copy(nonce.begin(), nonce.end(), header + key_id_size);
  const auto associated = associated_data(header, kind);
  crypto_aead_xchacha20poly1305_ietf_encrypt(header + cipher_header_size, nullptr, cipher_input(plaintext),
                                             plaintext.size(), associated.data(), associated.size(), nullptr,
                                             header + cipher_nonce_offset, key.for_cipher.data());
}

}  // namespace

std::optional<key_id> key_id_of(std::string_view ciphertext) noexcept {
  if (ciphertext.size() < cipher_overhead) return std::nullopt;
  using boost::endian::load_little_u32;
  const auto* header = cipher_input(ciphertext);
  return key_id{load_little_u32(header), load_little_u32(header + 4), load_little_u32(header + 8)};
}

bool decrypt_with(key_view key, content_kind kind, std::string_view ciphertext, std::span<char> out) {
  if (out.size() + cipher_overhead != ciphertext.size()) return false;
  const auto* header = cipher_input(ciphertext);
  const auto associated = associated_data(header, kind);
  return crypto_aead_xchacha20poly1305_ietf_decrypt(
             reinterpret_cast<unsigned char*>(out.data()), nullptr, nullptr, header + cipher_header_size,
             ciphertext.size() - cipher_header_size, associated.data(), associated.size(),
             header + cipher_nonce_offset, key.data()) == 0;
}

std::array<unsigned char, 16> data_key::hash(content_kind kind, std::string_view bytes) const {
  const std::array<unsigned char, crypto_generichash_blake2b_SALTBYTES> salt{
      static_cast<unsigned char>(kind)};
  std::array<unsigned char, 16> out{};
  crypto_generichash_blake2b_salt_personal(out.data(), out.size(), cipher_input(bytes), bytes.size(),
                                           for_hashes.data(), for_hashes.size(), salt.data(), nullptr);
  return out;
}

encryptor::encryptor(data_key_ptr key) : key_{std::move(key)} {}

void encryptor::encrypt(content_kind kind, std::string_view plaintext, std::span<char> out) {
  expects(key_ != nullptr, "an encryptor has a key");
  if (!nonce_) {
    auto& first = nonce_.emplace();
    randombytes_buf(first.data(), first.size());
  }
  sodium_increment(nonce_->data(), nonce_->size());
  encrypt_with(*key_, *nonce_, kind, plaintext, out);
}

std::string encryptor::encrypt(content_kind kind, std::string_view plaintext) {
  std::string out(plaintext.size() + cipher_overhead, '\0');
  encrypt(kind, plaintext, out);
  return out;
}

void encryptor::encrypt_repeatably(content_kind kind, std::string_view plaintext, std::span<char> out) const {
  expects(key_ != nullptr, "an encryptor has a key");
  encrypt_with(*key_, key_->hash(kind, plaintext), kind, plaintext, out);
}

}  // namespace posthorn
