// The keys with which a server checks a SCRAM login without knowing the password (RFC 5802, section 3).
//
// As in Kafka, a password is used as it is, without SASLprep.
//
// Threads   plain values.
#pragma once

#include "access/password.hpp"

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace posthorn {

enum class scram_hash : std::uint8_t { sha256, sha512 };

struct scram_verifier {
  scram_hash hash = scram_hash::sha256;
  std::uint32_t iterations = 0;
  std::string salt{}, stored_key{}, server_key{};

  // Takes about a microsecond for each iteration.
  [[nodiscard]] static scram_verifier of(const secret& password, scram_hash hash, std::string salt,
                                         std::uint32_t iterations);
  // Reads a result of `make_scram_verifiers`. Returns nullopt if it is invalid.
  [[nodiscard]] static std::optional<scram_verifier> stored_in(std::string_view verifiers, scram_hash hash);
  // Stands in for a user without verifiers, so that a challenge does not reveal which users exist. It accepts no
  // proof, and its salt stays the same while the process runs.
  // With a `salt_key`, the salt is the same on every node that has that secret, also after a restart.
  [[nodiscard]] static scram_verifier decoy(std::string_view user, scram_hash hash,
                                            std::string_view salt_key = {});

  // `transcript` is the RFC's AuthMessage.
  [[nodiscard]] bool accepts(std::string_view proof, std::string_view transcript) const;
  [[nodiscard]] std::string signature(std::string_view transcript) const;

  friend bool operator==(const scram_verifier&, const scram_verifier&) = default;
};

// Returns Base64 of the iteration count (4 bytes), a random salt (16), and the stored key and the server key for
// SHA-256 and then for SHA-512.
[[nodiscard]] std::string make_scram_verifiers(const secret& password, std::uint32_t iterations);

// Returns the server's part of the nonce for one login.
[[nodiscard]] std::string new_scram_nonce();

}  // namespace posthorn
