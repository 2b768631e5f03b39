#include "broker/monitoring/history_format.hpp"

#include "mailbox/kafka/crc32c.hpp"

#include <algorithm>
#include <array>
#include <bit>
#include <cmath>
#include <cstddef>
#include <limits>
#include <span>
#include <utility>

namespace posthorn {
namespace {

constexpr std::string_view history_magic = "posthorn history 1\n";
constexpr std::size_t history_header_size = history_magic.size() + 4;
constexpr std::array saved_load_ranges{load_range::quarter_hour, load_range::hour, load_range::day};

std::uint32_t history_checksum(std::string_view bytes) noexcept {
  return kafka::crc32c(std::as_bytes(std::span{bytes.data(), bytes.size()}));
}

std::string history_header(std::string_view content) {
  std::string out{history_magic};
  const auto checksum = history_checksum(content);
  for (unsigned shift = 0; shift < 32; shift += 8) out += static_cast<char>(checksum >> shift);
  return out;
}

struct history_output {
  template <class Number>
  void number(Number value) const {
    auto rest = static_cast<std::uint64_t>(value);
    for (; rest >= 0x80; rest >>= 7U) bytes += static_cast<char>(rest | 0x80U);
    bytes += static_cast<char>(rest);
  }
  void string(std::string_view value) const {
    number(value.size());
    bytes += value;
  }
  void span(tick_span value) const {
    number(value.first);
    number(value.last);
  }
  void point(const load_series::point& one) const {
    for (const auto value : {one.interval, one.in, one.out, one.depth, one.depth_before}) number(value);
    std::uint64_t used = 0;
    for (std::size_t at = 0; at < one.latency.size(); ++at) {
      if (one.latency[at] != 0) used |= std::uint64_t{1} << at;
    }
    number(used);
    for (const auto count : one.latency) {
      if (count != 0) number(count);
    }
  }
  void series(const load_series& one) const {
    number(one.since());
    number(one.depth());
    for (const auto range : saved_load_ranges) {
      number(one.points(range).size());
      for (const auto& each : one.points(range)) point(each);
    }
  }
  void health(const saved_health& all) const {
    number(all.names.size());
    for (const auto& name : all.names) string(name);
    number(all.rows.size());
    for (const auto& row : all.rows) {
      number(row.first_at);
      number(row.last_at - row.first_at);
      number(row.count);
      for (const auto mean : row.means) number(std::bit_cast<std::uint32_t>(mean));
    }
  }

  std::string& bytes;
};

// After an error, `is_good` is false and every number is zero.
struct history_input {
  template <class Number = std::uint32_t>
  Number number(std::uint64_t max = std::numeric_limits<Number>::max()) {
    std::uint64_t out = 0;
    for (unsigned shift = 0; is_good && shift < 64 && !rest.empty(); shift += 7) {
      const auto byte = static_cast<std::uint8_t>(rest.front());
      rest.remove_prefix(1);
      out |= std::uint64_t{byte & 0x7FU} << shift;
      if (out > max) break;
      if (byte < 0x80) return static_cast<Number>(out);
    }
    is_good = false;
    return 0;
  }
  std::string string() {
    const auto size = number();
    is_good = is_good && size <= rest.size();
    std::string out{rest.substr(0, size)};
    rest.remove_prefix(out.size());
    return out;
  }
  tick_span span() { return {number(), number()}; }
  load_series::point point() {
    load_series::point out{number(), number(), number(), number(), number()};
    const auto used = number<std::uint64_t>();
    for (std::size_t at = 0; at < out.latency.size(); ++at) {
      if ((used >> at & 1U) != 0) out.latency[at] = number<std::uint16_t>();
    }
    return out;
  }
  load_series series() {
    const auto since = number();
    load_series out{since, number<std::uint64_t>()};
    for (const auto range : saved_load_ranges) {
      std::vector<load_series::point> points(number<std::uint8_t>());
      for (auto& one : points) one = point();
      is_good = is_good && out.restore(range, std::move(points));
    }
    return out;
  }
  saved_health health() {
    saved_health out;
    out.names.resize(number<std::uint8_t>());
    for (auto& name : out.names) name = string();
    for (auto left = number<std::uint16_t>(); left > 0 && is_good; --left) {
      auto& row = out.rows.emplace_back();
      row.first_at = number<std::int64_t>(INT64_MAX / 2);
      row.last_at = row.first_at + number();
      row.count = number<std::uint16_t>();
      row.means.resize(out.names.size());
      for (auto& mean : row.means) {
        const auto value = std::bit_cast<float>(number());
        mean = std::isfinite(value) ? value : 0;
      }
    }
    return out;
  }

  std::string_view rest;
  bool is_good = true;
};

}  // namespace

saved_queue_key saved_queue_key::of(mailbox_id id, std::string_view name) noexcept {
  return {id, history_checksum(name)};
}

history_encoder::history_encoder(const saved_node_load& node) : bytes_(history_header_size, '\0') {
  const history_output out{bytes_};
  out.span(node.sampled);
  out.number(node.gaps.size());
  for (const auto gap : node.gaps) out.span(gap);
  out.series(node.total);
  out.series(node.cpu);
  out.number(node.kinds.size());
  for (const auto& [name, series] : node.kinds) {
    out.string(name);
    out.series(series);
  }
  out.health(node.health);
}

void history_encoder::add(saved_queue_key queue, const load_series& series) {
  const history_output out{bytes_};
  out.number(queue.id.value);
  out.number(queue.name_checksum);
  out.series(series);
}

std::string history_encoder::finish() && {
  const auto header = history_header(std::string_view{bytes_}.substr(history_header_size));
  std::copy(header.begin(), header.end(), bytes_.begin());
  return std::move(bytes_);
}

result<saved_history> decode_history(std::string_view file) {
  if (file.size() < history_header_size || !file.starts_with(history_magic))
    return corrupted("it is damaged, or has the format of a later release");
  const auto content = file.substr(history_header_size);
  if (!file.starts_with(history_header(content))) return corrupted("its checksum is wrong");
  return decode_history_content(content);
}

result<saved_history> decode_history_content(std::string_view content) {
  history_input in{content};
  saved_history out;
  out.node.sampled = in.span();
  out.node.gaps.resize(in.number<std::uint16_t>());
  for (auto& gap : out.node.gaps) gap = in.span();
  out.node.total = in.series();
  out.node.cpu = in.series();
  for (auto left = in.number(); left > 0 && in.is_good; --left) {
    auto name = in.string();
    out.node.kinds.insert_or_assign(std::move(name), in.series());
  }
  out.node.health = in.health();
  while (in.is_good && !in.rest.empty()) {
    const saved_queue_key queue{{in.number<std::uint64_t>()}, in.number()};
    out.queues.insert_or_assign(queue, in.series());
  }
  if (!in.is_good) return corrupted("its content is invalid");
  return out;
}

}  // namespace posthorn
