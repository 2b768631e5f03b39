#include "access/shard_rule.hpp"

#include "base/readable_text.hpp"

#include <algorithm>

namespace posthorn {

shard_range range_of_shard(std::uint32_t index, std::uint32_t count) { return piece_of({}, index, count); }

shard_range piece_of(shard_range whole, std::uint32_t index, std::uint32_t count) {
  const auto size = std::uint64_t{whole.last} - whole.first + 1;
  expects(index < count && count <= size, "each piece has a position");
  const auto start = [&](std::uint64_t of) { return whole.first + of * size / count; };
  return {static_cast<std::uint32_t>(start(index)), static_cast<std::uint32_t>(start(index + 1) - 1)};
}

result<void> check_shard_rule(const std::string& kind, const shard_rule& rule) {
  constexpr std::size_t service_size_max = 255;
  const auto fits_a_name = [](char c) {
    return static_cast<unsigned char>(c) > ' ' && c != '/' && c != '%' && c != '\x7f';
  };
  const auto cannot = "the kind " + in_quotes(kind) + " cannot ";
  if (rule.service.empty() || rule.service.size() > service_size_max ||
      !std::all_of(rule.service.begin(), rule.service.end(), fits_a_name)) {
    return refused(cannot + "be in a service named " + in_quotes(rule.service) +
                   ": use a word of up to 255 bytes without '/', '%' or spaces");
  }
  if (rule.count == 0 || rule.count > shard_rule::count_max) {
    return refused(cannot + "have " + std::to_string(rule.count) + " shards: use 1 to " +
                   std::to_string(shard_rule::count_max));
  }
  if (rule.replicas != 3 && rule.replicas != 5 && rule.replicas != 7)
    return refused(cannot + "have " + std::to_string(rule.replicas) + " replicas per shard: use 3, 5 or 7");
  if (rule.key.from == shard_key::part::before_separator && !fits_a_name(rule.key.separator)) {
    return refused(cannot + "be sharded by " + describe(rule.key) +
                   ", which no id contains: use a separator such as '.' or '-'");
  }
  return {};
}

std::string describe(shard_key key) {
  if (key.from == shard_key::part::whole_id) return "the whole id";
  if (key.from == shard_key::part::position) return "the starter of each call, as an activity";
  return "the id before the first " + in_quotes(std::string_view{&key.separator, 1});
}

}  // namespace posthorn
