#include "access/scram_verifier.hpp"

#include "base/base64.hpp"
#include "mailbox/message/field_table.hpp"

#include <sodium.h>

#include <utility>

namespace posthorn {

namespace {

constexpr std::size_t scram_salt_size = 16, scram_keys_position = sizeof(std::uint32_t) + scram_salt_size;
// Kafka's clients accept this range.
constexpr std::uint32_t scram_iterations_min = 4096, scram_iterations_max = 16'384;

constexpr std::size_t scram_key_size(scram_hash hash) {
  return hash == scram_hash::sha256 ? crypto_hash_sha256_BYTES : crypto_hash_sha512_BYTES;
}

const unsigned char* sodium_input(std::string_view bytes) {
  return reinterpret_cast<const unsigned char*>(bytes.data());
}
unsigned char* sodium_output(std::string& bytes) { return reinterpret_cast<unsigned char*>(bytes.data()); }

std::string scram_random(std::size_t size) {
  expects(sodium_init() >= 0, "libsodium starts");
  std::string out(size, '\0');
  randombytes_buf(out.data(), out.size());
  return out;
}

std::string scram_digest(scram_hash hash, std::string_view input) {
  std::string out(scram_key_size(hash), '\0');
  const auto digest = hash == scram_hash::sha256 ? crypto_hash_sha256 : crypto_hash_sha512;
  digest(sodium_output(out), sodium_input(input), input.size());
  return out;
}

// Hashes its key once, however many messages it signs.
class scram_hmac {
public:
  scram_hmac(scram_hash hash, std::string_view key) : hash_{hash} {
    crypto_auth_hmacsha256_init(&sha256_, sodium_input(key), key.size());
    crypto_auth_hmacsha512_init(&sha512_, sodium_input(key), key.size());
  }
  ~scram_hmac() {
    sodium_memzero(&sha256_, sizeof sha256_);
    sodium_memzero(&sha512_, sizeof sha512_);
  }
  scram_hmac(const scram_hmac&) = delete;
  scram_hmac& operator=(const scram_hmac&) = delete;

  [[nodiscard]] std::string sign(std::string_view message) const {
    std::string out(scram_key_size(hash_), '\0');
    if (hash_ == scram_hash::sha256) {
      auto state = sha256_;
      crypto_auth_hmacsha256_update(&state, sodium_input(message), message.size());
      crypto_auth_hmacsha256_final(&state, sodium_output(out));
    } else {
      auto state = sha512_;
      crypto_auth_hmacsha512_update(&state, sodium_input(message), message.size());
      crypto_auth_hmacsha512_final(&state, sodium_output(out));
    }
    return out;
  }

private:
  scram_hash hash_;
  crypto_auth_hmacsha256_state sha256_{};
  crypto_auth_hmacsha512_state sha512_{};
};

std::string scram_xor(std::string a, std::string_view b) {
  expects(a.size() == b.size(), "both keys have the size of the hash");
  for (std::size_t i = 0; i < a.size(); ++i) a[i] = static_cast<char>(a[i] ^ b[i]);
  return a;
}

// PBKDF2 with one block of output.
secret salted_password(const secret& password, scram_hash hash, std::string block, std::uint32_t iterations) {
  const scram_hmac keyed{hash, password.reveal()};
  big_endian::append(block, std::uint32_t{1});
  std::string sum(scram_key_size(hash), '\0');
  for (std::uint32_t i = 0; i < iterations; ++i) {
    block = keyed.sign(block);
    sum = scram_xor(std::move(sum), block);
  }
  return secret{std::move(sum)};
}

}  // namespace

scram_verifier scram_verifier::of(const secret& password, scram_hash hash, std::string salt,
                                  std::uint32_t iterations) {
  const scram_hmac keyed{hash, salted_password(password, hash, salt, iterations).reveal()};
  const secret client_key{keyed.sign("Client Key")};
  return {hash, iterations, std::move(salt), scram_digest(hash, client_key.reveal()),
          keyed.sign("Server Key")};
}

std::optional<scram_verifier> scram_verifier::stored_in(std::string_view verifiers, scram_hash hash) {
  constexpr auto sha512_position = scram_keys_position + 2 * scram_key_size(scram_hash::sha256);
  const auto bytes = octets_of_base64(verifiers, base64_form::strict);
  if (!bytes || bytes->size() != sha512_position + 2 * scram_key_size(scram_hash::sha512))
    return std::nullopt;
  const auto count = big_endian::load<std::uint32_t>(reinterpret_cast<const std::byte*>(bytes->data()));
  if (count < scram_iterations_min || count > scram_iterations_max) return std::nullopt;
  const auto at = hash == scram_hash::sha256 ? scram_keys_position : sha512_position;
  const auto size = scram_key_size(hash);
  return scram_verifier{hash, count, bytes->substr(sizeof count, scram_salt_size), bytes->substr(at, size),
                        bytes->substr(at + size, size)};
}

scram_verifier scram_verifier::decoy(std::string_view user, scram_hash hash, std::string_view salt_key) {
  static const auto own_key = scram_random(scram_key_size(scram_hash::sha256));
  const scram_hmac salts{scram_hash::sha256,
                         "SCRAM salts " + (salt_key.empty() ? own_key : std::string{salt_key})};
  const auto key = scram_random(scram_key_size(hash));
  return {hash, scram_iteration_count, salts.sign(user).substr(0, scram_salt_size), key, key};
}

bool scram_verifier::accepts(std::string_view proof, std::string_view transcript) const {
  const auto size = scram_key_size(hash);
  if (proof.size() != size || stored_key.size() != size) return false;
  const secret client_key{scram_xor(scram_hmac{hash, stored_key}.sign(transcript), proof)};
  return sodium_memcmp(scram_digest(hash, client_key.reveal()).data(), stored_key.data(), size) == 0;
}

std::string scram_verifier::signature(std::string_view transcript) const {
  return scram_hmac{hash, server_key}.sign(transcript);
}

std::string make_scram_verifiers(const secret& password, std::uint32_t iterations) {
  expects(iterations >= scram_iterations_min && iterations <= scram_iterations_max,
          "the verifiers can be read again");
  const auto salt = scram_random(scram_salt_size);
  std::string out;
  big_endian::append(out, iterations);
  out += salt;
  for (const auto hash : {scram_hash::sha256, scram_hash::sha512}) {
    const auto made = scram_verifier::of(password, hash, salt, iterations);
    out += made.stored_key + made.server_key;
  }
  return base64_of(out);
}

std::string new_scram_nonce() { return base64_of(scram_random(24), base64_form::url_safe); }

}  // namespace posthorn
