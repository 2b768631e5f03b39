// The input is tried as an AMQP 1.0 message, as native metadata from a link, and as AMQP 0-9-1 properties.
//
// Beyond not crashing, this must hold:
//   1. A published message has valid AMQP 0-9-1 properties and valid native metadata.
//   2. Its bare message and footer are delivered unchanged, also after a consumer has annotated it.
//   3. Every delivery is a valid message.
#include "gateway/amqp10/message.hpp"
#include "mailbox/message/amqp10_annotations.hpp"
#include "mailbox/message/properties.hpp"
#include "mailbox/message/selector.hpp"
#include "tests/fuzz/invariant.hpp"

using namespace posthorn;
using namespace posthorn::amqp10;
using posthorn::fuzz::require;

namespace {

std::string bare_part(const message_sections& message) {
  return (message.properties.encoded() + message.application_properties.encoded())
      .append(message.body)
      .append(message.footer);
}

std::string delivered_bare_part(const envelope& message) {
  static const auto selector =
      message_selector::parse("JMSType = a OR AMQP(p.creation_time > m.[x-a] + a)").value();
  (void)selector->matches(message);
  std::string buffer;
  const auto parts = encode_message(buffer, message, message.properties(), {});
  const auto whole = std::string{parts.head}.append(parts.body).append(parts.tail);
  const auto sections = parse_message(whole);
  require(sections.has_value(), "a delivery is a valid message");
  return bare_part(*sections);
}

void check_publish(const message_sections& sections) {
  (void)decode_txn_request(sections.body_value());
  const auto made = envelope_of(sections, {"x", "key", 1'700'000'000'000, "me"});
  if (!made) return;
  const auto& message = **made;
  require(decode_properties(message.properties()).has_value(), "the properties are valid");
  require(
      is_valid_native(chars_of(message.native()), chars_of(message.body()), user_id_of(message.properties())),
      "the native metadata is valid");
  require(delivered_bare_part(message) == bare_part(sections), "the bare message is unchanged");
  const auto annotated = with_annotations(*made, sections.application_properties.inner().encoded());
  require(delivered_bare_part(*annotated) == bare_part(sections),
          "annotations leave the bare message unchanged");
  delivered_bare_part(*copy_envelope(message, {.source = envelope_source{}}));
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const auto input = std::as_bytes(std::span{data, size});
  if (const auto sections = parse_message(chars_of(input))) check_publish(*sections);
  constexpr std::string_view body{"\0\x53\x77\x41", 4};
  if (is_valid_native(chars_of(input), body, "guest"))
    delivered_bare_part(
        *make_envelope("", "", {}, false, bytes_of(body), {}, {message_origin::amqp10, input}));
  if (check_properties(input)) delivered_bare_part(*make_envelope("", "", input, false, bytes_of(body)));
  return 0;
}
