// A Kafka request without its size. The same bytes are also read as its response, and as a frame between gateways.
//
// Beyond not crashing, this must hold [kafka 5]:
//   1. Only advertised versions are accepted.
//   2. An accepted message encodes to no more bytes than it came in, and a second round trip changes nothing.
#include "gateway/kafka/messages.hpp"
#include "gateway/kafka/peer_frame.hpp"
#include "mailbox/kafka/record_batch.hpp"
#include "tests/fuzz/invariant.hpp"

namespace {

using namespace posthorn;
using fuzz::require;

template <class Message>
std::optional<std::string> recode(std::string_view input) {
  auto in = kafka::wire::reader(input);
  kafka::request_header header;
  Message message;
  transfer(in, header);
  transfer(in, message);
  if (in.error() != nullptr) return std::nullopt;
  std::string output;
  auto out = kafka::wire::writer(output);
  transfer(out, header);
  transfer(out, message);
  return output;
}

template <class Message>
void check_message(std::string_view input) {
  const auto once = recode<Message>(input);
  if (!once) return;
  require(once->size() <= input.size(), "encoding makes no message larger");
  require(recode<Message>(*once) == once, "a second round trip changes nothing");
}

void check_peer_frame(std::string_view input) {
  const std::array<std::byte, kafka::batch_header_size> body{};
  const auto batch = make_envelope({}, {}, {}, /*persistent=*/true, body);
  const auto frame = kafka::decode_peer_frame(fuzz::bytes_of(input), {batch, batch});
  if (!fuzz::is_accepted(frame)) return;
  const auto once = kafka::encode_peer_frame(*frame);
  const auto again = kafka::decode_peer_frame(once.head, once.envelopes);
  require(again && kafka::encode_peer_frame(*again).head == once.head, "a frame survives a round trip");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view input{reinterpret_cast<const char*>(data), size};
  check_peer_frame(input);
  auto in = kafka::wire::reader(input);
  kafka::request_header header;
  transfer(in, header);
  if (in.error() != nullptr || header.is_unsupported) return 0;
  require(header.api->has(header.version), "the version is advertised");
  kafka::with_request(header.api->key, [input]<class Request>(const Request&) {
    check_message<Request>(input);
    check_message<typename Request::response>(input);
  });
  return 0;
}
