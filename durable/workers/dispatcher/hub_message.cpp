#include "durable/workers/dispatcher/hub_message.hpp"

#include <boost/endian/arithmetic.hpp>
#include <cstring>

#include "durable/workers/protocol/frame.hpp"

namespace posthorn::workers {

namespace {

// The content follows as a frame with one item, and then zeros up to a multiple of 8 bytes.
struct hub_header {
  std::uint8_t verb, in, isolated, unused;
  boost::endian::little_uint32_t kind;
  boost::endian::little_uint64_t worker, grant, ticket, cost, results_max, timeout, content_size;
};
static_assert(sizeof(hub_header) == 64);

constexpr std::size_t padded_to_words(std::size_t size) { return (size + 7) / 8 * 8; }

bool is_valid_header(const hub_header& header) {
  constexpr std::uint64_t timeout_max = std::uint64_t{1} << 62;
  return hub_verb{header.verb} <= hub_verb::loan && lane{header.in} <= lane::steps &&
         isolation{header.isolated} <= isolation::alone && header.timeout <= timeout_max;
}

item relayed_content(std::span<const std::byte> bytes) {
  if (bytes.empty()) return {};
  auto items = decode_frame({reinterpret_cast<const char*>(bytes.data()), bytes.size()});
  return items && items->size() == 1 ? std::move(items->front()) : item{};
}

}  // namespace

item item_of(const worker_offer& offer) {
  boost::json::array kinds;
  for (const auto& one : offer.kinds)
    kinds.push_back(boost::json::object{{"name", one.name}, {"version", one.version}});
  return {.head = {{"t", "offer"},
                   {"service", offer.service},
                   {"release", offer.release},
                   {"kinds", std::move(kinds)},
                   {"turns", offer.tasks_max[0]},
                   {"queries", offer.tasks_max[1]},
                   {"steps", offer.tasks_max[2]},
                   {"draining", offer.is_draining},
                   {"started", offer.started_at},
                   {"key", offer.join_key}}};
}

worker_offer offer_in(const item& from) {
  const fields all{from};
  const auto count = [&all](std::string_view name) { return static_cast<std::size_t>(all.number(name)); };
  worker_offer out{.service = std::string{all.text("service")},
                   .release = std::string{all.text("release")},
                   .tasks_max = {count("turns"), count("queries"), count("steps")},
                   .is_draining = all.flag("draining"),
                   .started_at = all.number_or("started"),
                   .join_key = std::string{all.text_or("key")}};
  for (const auto& one : all.objects("kinds"))
    out.kinds.push_back({std::string{one.text("name")}, static_cast<std::uint64_t>(one.number("version"))});
  return out;
}

void encode_hub_message(const hub_message& message, std::vector<std::byte>& out) {
  const auto content = message.content.head.empty() ? std::string{} : encode_frame({&message.content, 1});
  const auto& terms = message.terms;
  const hub_header header{.verb = static_cast<std::uint8_t>(message.verb),
                          .in = static_cast<std::uint8_t>(terms.in),
                          .isolated = static_cast<std::uint8_t>(terms.isolated),
                          .unused = 0,
                          .kind = terms.kind,
                          .worker = message.worker,
                          .grant = message.grant,
                          .ticket = message.ticket,
                          .cost = terms.cost,
                          .results_max = terms.results_max,
                          .timeout = static_cast<std::uint64_t>(terms.timeout),
                          .content_size = content.size()};
  const auto at = out.size();
  out.resize(at + sizeof header + padded_to_words(content.size()));
  std::memcpy(out.data() + at, &header, sizeof header);
  std::memcpy(out.data() + at + sizeof header, content.data(), content.size());
}

result<std::vector<hub_message>> decode_hub_messages(std::span<const std::byte> bytes) {
  if (bytes.size() % 8 != 0) return corrupted("a frame about workers is not padded");
  std::vector<hub_message> out;
  while (!bytes.empty()) {
    hub_header header{};
    if (bytes.size() < sizeof header) return corrupted("a frame about workers is truncated");
    std::memcpy(&header, bytes.data(), sizeof header);
    bytes = bytes.subspan(sizeof header);
    if (!is_valid_header(header) || header.content_size > bytes.size())
      return corrupted("a frame about workers has an invalid header");
    out.push_back({hub_verb{header.verb},
                   header.worker,
                   header.grant,
                   header.ticket,
                   relayed_content(bytes.first(header.content_size)),
                   {header.kind, lane{header.in}, isolation{header.isolated}, header.cost, header.results_max,
                    static_cast<std::int64_t>(header.timeout.value())}});
    bytes = bytes.subspan(padded_to_words(header.content_size));
  }
  return out;
}

}  // namespace posthorn::workers
