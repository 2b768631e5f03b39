// A byte that chooses the link, then what its ends send: for each event, a byte that chooses the end and the time
// that passes, a length of one byte, and that many bytes.
//
// Beyond not crashing, this must hold: a peer can cause no error but `link_failure`, and none shows the password.
#include "gateway/links/link_session.hpp"
#include "tests/fuzz/invariant.hpp"

namespace {

using namespace posthorn;
using namespace posthorn::gateway;

link_spec spec_of(unsigned choice) {
  link_spec spec{.kind = static_cast<link_kind>(choice % 3), .vhost = "/", .id = 1};
  auto& route = spec.route;
  if (spec.kind == link_kind::federated_exchange) {
    route.source.exchange = route.destination.exchange = "amq.topic";
  } else {
    route.source.queue = route.destination.queue = "q";
  }
  route.adds_forward_headers = true;
  route.options.ack_mode = static_cast<link_ack_mode>(choice / 3 % 3);
  if (choice / 9 % 2 != 0 && spec.kind == link_kind::shovel) route.source = {.address = "q"};
  if (choice / 18 % 2 != 0 && spec.kind == link_kind::shovel) {
    route.destination = {.address = "q"};
    route.properties = route.application_properties = {{"subject", field_value::of_string("s")}};
  }
  return spec;
}

std::unique_ptr<link_end> end_of(const link_spec& spec, const shovel_end& end, const link_uri& uri) {
  if (end.address) return std::make_unique<amqp10_end>(uri, "end", spec);
  return std::make_unique<link_client>(uri, "end", "");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size == 0) return 0;
  static const topology local{"/"};
  const std::string_view all{reinterpret_cast<const char*>(data), size};
  const auto spec = spec_of(data[0]);
  const link_uri uri{.host = "peer", .user = "user", .password = secret{std::string(300, 'p')}};
  const std::array ends{end_of(spec, spec.route.source, uri), end_of(spec, spec.route.destination, uri)};
  std::array<std::string, 2> inputs;
  link_session session{spec, {*ends[0], ends[1].get(), nullptr}, link_goal::forward, {}};
  try {
    std::int64_t now = 1;
    for (std::size_t at = 1; at + 2 <= size && !session.is_done(); at += 2U + data[at + 1]) {
      const unsigned event = data[at];
      auto& input = inputs[event & 1U] += all.substr(at + 2, data[at + 1]);
      input.erase(0, ends[event & 1U]->on_input(fuzz::bytes_of(input)));
      if (event == UINT8_MAX) session.finish();
      now += std::int64_t{event / 4} * 20;
      session.step({now, now, local, (event & 2U) == 0});
      fuzz::require(session.counts().pending <= size, "only received messages are pending");
    }
  } catch (const link_failure& failure) {
    fuzz::require(std::string_view{failure.what()}.find(uri.password.reveal()) == std::string_view::npos,
                  "the password is hidden");
  }
  session.close();
  for (std::size_t i = 0; i < ends.size(); ++i) {
    ends[i]->close();
    try {
      ends[i]->on_input(fuzz::bytes_of(inputs[i]));
    } catch (const link_failure&) {
      fuzz::require(!ends[i]->is_open(), "a closed end stays closed");
    }
  }
  return 0;
}
