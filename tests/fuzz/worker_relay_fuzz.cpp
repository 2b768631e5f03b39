// The messages that nodes exchange about workers: any bytes are decoded or rejected, and survive a round trip.
#include "durable/workers/dispatcher/credit_loans.hpp"

using namespace posthorn;
using namespace posthorn::workers;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const auto messages = decode_hub_messages(std::as_bytes(std::span{data, size}));
  if (!messages) return 0;
  for (const auto& one : *messages) {
    std::vector<std::byte> bytes;
    encode_hub_message(one, bytes);
    const auto again = decode_hub_messages(bytes);
    expects(again && again->size() == 1, "an encoded message can be decoded");
    expects(again->front().verb == one.verb && again->front().grant == one.grant, "its header stays");
    try {
      if (one.verb == hub_verb::loan) (void)loan_in(one.content);
      if (one.verb == hub_verb::usage) {
        const auto report = item_of(usage_in(one.content, 0), 0);
        expects(item_of(usage_in(report, 0), 0).head == report.head, "a usage report stays");
      }
      if (one.verb != hub_verb::offer) continue;
      const auto offer = item_of(offer_in(one.content));
      expects(item_of(offer_in(offer)).head == offer.head, "an offer stays");
    } catch (const invalid_item&) {
      // A node ends the session with the sender.
    }
  }
  return 0;
}
