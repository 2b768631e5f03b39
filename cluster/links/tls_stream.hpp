// TLS 1.3 between two nodes, without a socket: octets of the wire go in and come out. So many records share one system call.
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

  // Null: OpenSSL has failed.
  static std::shared_ptr<SSL_CTX> make_context(bool uses_certificates);

  // The credentials outlive the stream. The side that dials begins with a `read`.
  tls_stream(const credentials& proof, bool is_dialing);
  tls_stream(const tls_stream&) = delete;
  tls_stream& operator=(const tls_stream&) = delete;

  // Each side has proved itself to the other, as far as this side can tell.
  [[nodiscard]] bool is_secure() const noexcept { return is_secure_; }
  // Takes octets from the front of `wire`, and returns the size of what it has put into `plain`. 0: `wire` is used up.
  result<std::size_t> read(std::span<const std::byte>& wire, std::span<std::byte> plain);
  // Makes one record.
  result<void> write(std::span<const std::byte> plain);
  // These octets wait to be sent. The caller removes them.
  [[nodiscard]] std::string& output() noexcept { return output_; }

private:
  struct hooks;
  result<std::size_t> decrypt(std::span<std::byte> plain);
  error failure();

  const credentials& proof_;
  std::unique_ptr<SSL, decltype(&SSL_free)> ssl_;
  std::span<const std::byte> input_;
  std::string output_;
  int alert_ = 0;  // this side has refused the other's first message with it
  std::uint64_t record_count_ = 0;
  bool is_secure_ = false;
};

}  // namespace posthorn::cluster::linking
