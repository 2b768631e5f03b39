// A parcel of an exactly-once link. The input is also read as a response and as a queue's record of parcels.
//
// Beyond not crashing, this must hold: an accepted message fits an envelope, and is encoded to the same fields.
#include "broker/transactions/commit_messages.hpp"
#include "mailbox/message/link_parcel.hpp"
#include "mailbox/message/properties.hpp"
#include "mailbox/queue/parcel_record.hpp"
#include "tests/fuzz/invariant.hpp"

#include <algorithm>

namespace {

// The input is also a reply of a commit, a request, and the lists after a request's valid beginning.
void check_commit_messages(std::string_view input) {
  using namespace posthorn::two_phase_commit;
  using posthorn::fuzz::require;
  if (const auto reply = decode_reply(input)) require(encode_reply(*reply) == input, "a reply is unchanged");
  (void)decode_request(input, {});
  auto bytes = encode_request({});
  bytes.resize(bytes.size() - 2 * sizeof(std::uint32_t));
  bytes += input;
  if (const auto request = decode_request(bytes, {}))
    require(encode_request(*request) == bytes, "a request is unchanged");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace posthorn;
  using namespace posthorn::fuzz;
  const auto input = std::as_bytes(std::span{data, size});
  check_commit_messages(chars_of(input));
  if (const auto response = read_response(input); is_accepted(response))
    require(chars_of(input).starts_with(encode_response(*response)), "a response is encoded as it was read");

  std::vector<sequence_range> pairs;
  for (std::size_t i = 1; i < size; i += 2) pairs.push_back({{data[i - 1]}, {data[i]}});
  if (const auto record = read_parcel_record(pairs); is_accepted(record))
    require(encode_parcel_record(*record).size() == pairs.size(), "all of a record is read");

  const auto parcel = read_parcel(input);
  if (!is_accepted(parcel)) return 0;
  for (const auto& one : parcel->messages) {
    require(decode_properties(one.properties).has_value(), "the properties are valid");
    const auto made =
        make_envelope(one.exchange, one.routing_key, one.properties, true, one.body, {}, one.source);
    require(envelope::read(made->bytes()).has_value(), "the store can read the message");
    std::string encoded;
    append_to_parcel(encoded, parcel->head);
    append_to_parcel(encoded, one);
    const auto again = read_parcel(bytes_of(encoded)).value().messages.at(0);
    require(again.position == one.position && std::ranges::equal(again.body, one.body),
            "a message is unchanged");
  }
  return 0;
}
