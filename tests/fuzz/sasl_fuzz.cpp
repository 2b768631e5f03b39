// The messages of a client in the SASL mechanisms PLAIN, OAUTHBEARER and SCRAM. Each parser gets the whole input.
//
// Beyond not crashing, this must hold:
//   1. An accepted message has a user, a token or a nonce, and a nonce cannot add an attribute to the server's reply.
//   2. The parts that the proof covers are exactly the bytes that the client sent.
#include "access/token_shape.hpp"
#include "base/base64.hpp"
#include "gateway/kafka/sasl_messages.hpp"
#include "tests/fuzz/invariant.hpp"

#include <cstdint>

using posthorn::fuzz::require;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view in{reinterpret_cast<const char*>(data), size};
  if (const auto plain = posthorn::kafka::parse_plain(in)) {
    require(!plain->user.empty() || posthorn::looks_like_token(plain->password),
            "PLAIN has a user or a token");
    require(in.ends_with('\0' + std::string{plain->user} + '\0' + std::string{plain->password}),
            "PLAIN ends with the user and the password");
  }
  if (const auto bearer = posthorn::kafka::parse_bearer(in)) {
    require(posthorn::looks_like_token(bearer->token), "OAUTHBEARER never carries a password");
    require(in.find(' ' + std::string{bearer->token} + '\1') != std::string_view::npos,
            "the token ends its field");
    require(!bearer->vhost || in.find("\1vhost") != std::string_view::npos, "a virtual host was named");
  }
  if (const auto first = posthorn::kafka::parse_scram_first(in)) {
    require(!first->user.empty() && first->user.find('\0') == std::string::npos, "SCRAM names a user");
    require(!first->nonce.empty() && first->nonce.find(',') == std::string::npos, "a nonce is one attribute");
    require(first->header + first->bare == in && first->bare.starts_with("n="),
            "the first message splits after its header");
  }
  if (const auto last = posthorn::kafka::parse_scram_final(in)) {
    require(!last->nonce.empty(), "the final message has a nonce");
    require(last->without_proof + ",p=" + posthorn::base64_of(last->proof) == in,
            "the final message ends with its proof");
  }
  return 0;
}
