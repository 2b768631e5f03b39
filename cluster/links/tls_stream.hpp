// TLS 1.3 between two nodes, without a socket: the caller passes wire bytes in and takes them out. This lets
// many records share one system call.
//
// Threads   one at a time.
#pragma once

#include "cluster/links/credentials.hpp"

#include <span>
#include <string>

namespace posthorn::cluster::linking {

// Takes this thread's first error from OpenSSL, and drops the others.
[[nodiscard]] std::string openssl_reason();

class tls_stream {
public:
  static constexpr std::size_t record_size_max = 16384;

  // Returns null if OpenSSL fails.
  static std::shared_ptr<SSL_CTX> make_context(bool uses_certificates);

  // The credentials outlive the stream. The side that dials begins with a `read`, and uses the shared key with
  // this index, modulo the number of keys.
  tls_stream(const credentials& proof, bool is_dialing, std::size_t key_index = 0);
  tls_stream(const tls_stream&) = delete;
  tls_stream& operator=(const tls_stream&) = delete;

  // Returns true once both sides have authenticated, as far as this side can tell.
  [[nodiscard]] bool is_secure() const noexcept { return is_secure_; }
  // Consumes bytes from the front of `wire`, and returns the number of bytes written to `plain`. Returns 0
  // when `wire` is exhausted.
  result<std::size_t> read(std::span<const std::byte>& wire, std::span<std::byte> plain);
  // Writes one TLS record.
  result<void> write(std::span<const std::byte> plain);
  // The bytes that wait to be sent. The caller removes what it has sent.
  [[nodiscard]] std::string& output() noexcept { return output_; }

private:
  struct hooks;
  result<std::size_t> decrypt(std::span<std::byte> plain);
  error failure();

  const credentials& proof_;  // is read only during the handshake, since a reload replaces it
  const bool uses_secret_ = !proof_.shared_keys.empty();
  const std::size_t key_index_;
  std::unique_ptr<SSL, decltype(&SSL_free)> ssl_;
  std::span<const std::byte> input_;
  std::string output_;
  int alert_ = 0;                 // the TLS alert with which this side rejected the other's first message
  std::string rejected_subject_;  // of a certificate that has no node's name
  std::uint64_t record_count_ = 0;
  bool is_secure_ = false;
};

}  // namespace posthorn::cluster::linking
