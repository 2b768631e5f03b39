// Reads the input as a stream of MQTT packets in each version, and as the metadata of an envelope.
//
// Beyond not crashing, this must hold:
//   1. A packet is incomplete without its last byte, and a violation has an error code and a text.
//   2. An accepted message passes through an envelope with its topic, payload and flags.
//   3. Every PUBLISH that the server writes is valid, whatever the envelope contains, and its size limit is exact.
//   4. The topic tree agrees with `matches`, and a binding key fits 255 bytes.
#include "gateway/mqtt/message.hpp"
#include "gateway/mqtt/packet_client.hpp"
#include "gateway/mqtt/topic_tree.hpp"
#include "mailbox/message/properties.hpp"
#include "tests/fuzz/invariant.hpp"

#include <cstdint>
#include <tuple>

using namespace posthorn;
using namespace posthorn::mqtt;
using fuzz::bytes_of;
using fuzz::require;

namespace {

constexpr protocol_version versions[] = {protocol_version::v31, protocol_version::v311, protocol_version::v5};

void check_delivery(const envelope& message) {
  const auto view = view_of(message);
  if (!view) return;
  for (const auto version : versions) {
    delivery_fields fields{.version = version, .qos = view->qos, .packet_id = 1, .now = 2000};
    std::string out, rejected;
    require(append_publish(out, *view, fields), "a message fits the largest packet");
    const auto packet = decode(next_frame(out, packet_size_max), version);
    const auto* sent = std::get_if<publish_packet>(&packet);
    require(sent != nullptr, "the server writes a valid PUBLISH");
    require(sent->message.topic == view->topic(), "a delivery has the topic");
    require(sent->message.payload == fuzz::chars_of(message.body()), "a delivery has the payload");
    fields.size_max = static_cast<std::uint32_t>(out.size() - 1);
    require(!append_publish(rejected, *view, fields) && rejected.empty(), "the size limit is exact");
  }
}

void check_message(const application_message& message) {
  const auto made = with_arrival(envelope_of(message, {"amq.topic", "client", 1, 7}), 1000);
  require(decode_properties(made->properties()).has_value(), "the view is a valid AMQP property list");
  const auto view = view_of(*made);
  require(view && view->is_native, "an accepted message has valid native metadata");
  require(view->topic() == message.topic && view->qos == message.qos && view->retain == message.retain,
          "an envelope keeps the topic and the flags");
  check_delivery(*made);
  check_delivery(*copy_envelope(*made, {.source = envelope_source{}}));
}

void check_filter(std::string_view text, std::string_view topic) {
  const auto filter = parse_filter(text).value().filter;
  require(binding_key_of(filter).size() <= envelope::name_size_max, "a binding key fits 255 bytes");
  topic_tree<int> tree;
  tree.add(filter, 1);
  require(tree.any(topic) == matches(filter, topic), "the tree agrees with `matches`");
  require(tree.remove(filter, 1) && tree.empty(), "removing the last value empties the tree");
}

void check_stream(std::string_view input, protocol_version version) {
  std::string_view last_topic = "a/b";
  while (true) {
    const auto next = next_frame(input, 65'536);
    std::ignore = version_of_connect(next);
    if (next.status != frame::state::complete) return;
    require(next_frame(input.substr(0, next.size - 1), 65'536).status == frame::state::incomplete,
            "a packet is incomplete without its last byte");
    input.remove_prefix(next.size);
    std::ignore = decode_connack(next, version);
    std::ignore = decode_suback(next, version);
    const auto packet = decode(next, version);
    if (const auto* broken = std::get_if<violation>(&packet))
      require(is_error(broken->code) && !broken->text.empty(), "a violation says why");
    if (const auto* login = std::get_if<connect_packet>(&packet); login != nullptr && login->will)
      check_message(*login->will);
    if (const auto* sent = std::get_if<publish_packet>(&packet);
        sent != nullptr && !sent->message.topic.empty()) {
      check_message(sent->message);
      last_topic = sent->message.topic;
    }
    if (const auto* asked = std::get_if<subscribe_packet>(&packet)) {
      for (const auto& request : asked->requests) check_filter(request.filter, last_topic);
    }
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view input{reinterpret_cast<const char*>(data), size};
  for (const auto version : versions) check_stream(input, version);
  check_delivery(*make_envelope("", "a.b", {}, true, {}, {}, {message_origin::mqtt, bytes_of(input)}));
  check_delivery(*make_envelope("", "a.b", bytes_of(input), false, {}));
  check_delivery(*make_envelope("", input.substr(0, envelope::name_size_max), {}, false, {}));
  return 0;
}
