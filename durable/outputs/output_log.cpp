#include "durable/outputs/output_log.hpp"

#include "broker/node_context.hpp"
#include "durable/encoding/flat_records.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/turns/key_epochs.hpp"
#include "durable/workflow.capnp.h"

#include <algorithm>
#include <charconv>
#include <set>

namespace posthorn::outputs {

using workflows::flat_record, workflows::record_reader;

struct output_log::chunk {
  std::uint64_t number = 0, tag = 0, attempt = 0;
  std::int64_t at = 0;
  chunk_origin origin{};
  std::uint32_t count = 0;
  std::string_view lines{};  // It refers to the entry.
  std::size_t size = 0;

  [[nodiscard]] static chunk in(const actor_entry& entry) {
    constexpr std::size_t digit_count = 16;
    auto reader = record_reader(entry.value);
    const auto root = reader.getRoot<stored_workflow::OutputChunk>();
    const auto values = root.getValues().asChars();
    chunk out{0,
              root.getTag(),
              root.getAttempt(),
              root.getAt(),
              {root.getStep(), root.getContinuations()},
              root.getCount(),
              {values.begin(), values.size()},
              entry.value.size()};
    const auto* const end = entry.key.data() + entry.key.size();
    std::from_chars(end - digit_count, end, out.number, 16);
    return out;
  }
  [[nodiscard]] std::uint32_t event_count() const noexcept { return std::max(count, 1U); }
};

// A reader has had the first `index` events of the chunk. The number 0 is before all chunks.
struct output_log::position {
  std::uint64_t number = 0, index = 0, mark = 0;  // The mark is the chunk's tag, mixed with the epoch.

  [[nodiscard]] static std::optional<position> parse(std::string_view text) {
    position out;
    if (text.empty()) return out;
    const auto *at = text.data(), *const end = at + text.size();
    for (auto* const field : {&out.number, &out.index, &out.mark}) {
      const auto read = std::from_chars(at, end, *field, 16);
      if (read.ec != std::errc{}) return std::nullopt;
      if (field == &out.mark) return read.ptr == end ? std::optional{out} : std::nullopt;
      if (read.ptr == end || *read.ptr != '.') return std::nullopt;
      at = read.ptr + 1;
    }
    return std::nullopt;
  }
  [[nodiscard]] std::string text() const {
    std::string out;
    for (const auto field : {number, index, mark}) {
      std::array<char, 16> digits{};
      if (!out.empty()) out += '.';
      out.append(digits.data(), std::to_chars(digits.data(), digits.data() + digits.size(), field, 16).ptr);
    }
    return out;
  }
};

output_log::output_log(node_context& node, actor_entries& entries, std::string_view name, std::int64_t now)
    : node_{node}, entries_{entries}, prefix_{actor_entry::output_tag + std::string{name} + '\0'}, now_{now} {
  const auto found = entries_.get(prefix_);
  if (!found) return;
  auto reader = record_reader(*found);
  const auto in = reader.getRoot<stored_workflow::OutputHead>();
  head_ = {in.getEpoch(),      in.getNext(),         in.getSize(),    in.getTrimmedNumber(),
           in.getTrimmedTag(), in.getTrimmedCount(), in.getHasTimer()};
}

// Keys of one length sort by their numbers.
std::string output_log::key_of(std::uint64_t number) const { return prefix_ + type_text(number).substr(2); }

void output_log::save() {
  entries_.set(prefix_, flat_record<stored_workflow::OutputHead>(0, [this](auto out) {
                 out.setEpoch(head_.epoch);
                 out.setNext(head_.next);
                 out.setSize(head_.size);
                 out.setTrimmedNumber(head_.trimmed_number);
                 out.setTrimmedTag(head_.trimmed_tag);
                 out.setTrimmedCount(head_.trimmed_count);
                 out.setHasTimer(head_.has_timer);
               }));
}

void output_log::each_from(std::uint64_t number, const std::function<bool(const chunk&)>& visit) const {
  constexpr std::size_t page_size_max = 16;
  // Most callers need one or two chunks, and a chunk may be large.
  for (std::size_t page_size = 2; number < head_.next; page_size = std::min(2 * page_size, page_size_max)) {
    const auto page = entries_.page(prefix_, key_of(number), page_size);
    if (page.empty()) return;
    for (const auto& entry : page) {
      const auto one = chunk::in(entry);
      if (!visit(one)) return;
      number = one.number + 1;
    }
  }
}

// The result has no lines.
std::optional<output_log::chunk> output_log::first_from(std::uint64_t number) const {
  const auto page =
      number < head_.next ? entries_.page(prefix_, key_of(number), 1) : std::vector<actor_entry>{};
  if (page.empty()) return std::nullopt;
  auto out = chunk::in(page.front());
  out.lines = {};
  return out;
}

// --- writing ---

void output_log::add_chunk(std::string_view lines, std::uint32_t count, std::uint64_t attempt,
                           chunk_origin origin) {
  auto flat = flat_record<stored_workflow::OutputChunk>(lines.size(), [&](auto out) {
    out.setTag(random_id_in_turn(node_));
    out.setAt(now_);
    out.setAttempt(attempt);
    out.setStep(origin.step);
    out.setContinuations(origin.continuations);
    out.setCount(count);
    out.setValues(workflows::data_reader(std::as_bytes(std::span{lines})));
  });
  head_.size += flat.size();
  entries_.set(key_of(head_.next++), std::move(flat));
}

void output_log::trim(const chunk& oldest) {
  entries_.set(key_of(oldest.number), std::nullopt);
  head_.size -= oldest.size;
  head_.trimmed_number = oldest.number;
  head_.trimmed_tag = oldest.tag;
  head_.trimmed_count = oldest.event_count();
}

void output_log::append(std::span<const std::string_view> values, std::uint64_t attempt, chunk_origin origin,
                        const output_rule& rule) {
  // The limit erases whole chunks, so they are much smaller than it.
  const auto chunk_size_max =
      std::min<std::size_t>(std::size_t{64} << 10U, static_cast<std::size_t>(rule.size_max) / 4);
  while (!values.empty()) {
    std::string lines;
    std::uint32_t count = 0;
    for (; count < values.size() && (count == 0 || lines.size() + values[count].size() < chunk_size_max);
         ++count) {
      // In valid JSON, a line break is only white space.
      for (const char c : values[count]) lines += c == '\n' || c == '\r' ? ' ' : c;
      lines += '\n';
    }
    add_chunk(lines, count, attempt, origin);
    values = values.subspan(count);
  }
  const auto is_too_large = [&] { return head_.size > static_cast<std::uint64_t>(rule.size_max); };
  if (is_too_large()) {
    each_from(head_.trimmed_number + 1, [&](const chunk& oldest) {
      if (oldest.number + 1 == head_.next) return false;
      trim(oldest);
      return is_too_large();
    });
  }
  save();
}

void output_log::retract(std::uint64_t attempt, chunk_origin origin) {
  if (node_.faults.in_workflows == "no_retraction") return;
  add_chunk({}, 0, attempt, origin);
  save();
}

void output_log::expire(const output_rule& rule) {
  if (!head_.has_timer) return;
  // The timer comes again for the rest.
  std::size_t budget = 10'000;
  each_from(head_.trimmed_number + 1, [&](const chunk& oldest) {
    if (rule.keep == 0 || oldest.at + rule.keep > now_) return false;
    trim(oldest);
    return --budget != 0;
  });
  head_.has_timer = false;
  save();
}

std::optional<std::int64_t> output_log::take_timer(const output_rule& rule) {
  constexpr std::int64_t interval_min = 1000;
  const auto oldest =
      rule.keep != 0 && !head_.has_timer ? first_from(head_.trimmed_number + 1) : std::nullopt;
  if (!oldest) return std::nullopt;
  head_.has_timer = true;
  save();
  return std::max(oldest->at + rule.keep, now_ + std::min(rule.keep, interval_min));
}

void output_log::discard(const std::function<bool(const chunk_origin&)>& is_discarded) {
  std::vector<std::pair<std::uint64_t, std::size_t>> found;  // numbers and sizes
  std::set<std::uint64_t> live_attempts;
  each_from(head_.trimmed_number + 1, [&](const chunk& one) {
    if (!is_discarded(one.origin)) return true;
    found.emplace_back(one.number, one.size);
    one.count != 0 ? void(live_attempts.insert(one.attempt)) : void(live_attempts.erase(one.attempt));
    return true;
  });
  // A reader may still have values that a limit has erased here.
  if (live_attempts.empty() && head_.trimmed_number == 0) return;
  for (const auto& [number, size] : found) {
    entries_.set(key_of(number), std::nullopt);
    head_.size -= size;
  }
  head_.epoch = random_id_in_turn(node_);
  save();
}

// --- reading ---

bool output_log::is_valid(const position& place) const {
  if (place.number == 0) return head_.trimmed_number == 0;
  const auto has_mark = [&](std::uint64_t tag) {
    return (tag ^ head_.epoch) == place.mark || node_.faults.in_workflows == "cursor_ignores_tag";
  };
  if (place.number <= head_.trimmed_number)
    return place.number == head_.trimmed_number && place.index == head_.trimmed_count &&
           has_mark(head_.trimmed_tag);
  const auto found = first_from(place.number);
  return found && found->number == place.number && place.index <= found->event_count() &&
         has_mark(found->tag);
}

std::string output_log::read(std::string_view after, std::string_view end) const {
  constexpr std::size_t reply_size_max = std::size_t{128} << 10U;
  std::string out;
  const auto given = position::parse(after);
  const bool is_known = given && is_valid(*given);
  // A new reader also gets `reset` if a limit has erased values, so that it does not take the rest for the whole.
  auto place = is_known ? *given : position{};
  if (!is_known && head_.trimmed_number != 0)
    place = {head_.trimmed_number, head_.trimmed_count, head_.trimmed_tag ^ head_.epoch};
  const auto begin_event = [&](std::string_view type) -> std::string& {
    return out.append(out.empty() ? "[" : ",")
        .append(R"({"type":")")
        .append(type)
        .append(R"(","cursor":")")
        .append(place.text())
        .append("\"");
  };
  if (!is_known) begin_event("reset") += '}';
  bool is_complete = true;
  each_from(std::max(place.number, head_.trimmed_number + 1), [&](const chunk& one) {
    const auto seen = one.number == place.number ? place.index : 0;
    auto lines = one.lines;
    for (std::uint32_t index = 0; index < one.event_count(); ++index) {
      const auto value = lines.substr(0, lines.find('\n'));
      lines.remove_prefix(std::min(lines.size(), value.size() + 1));
      if (index < seen) continue;
      if (out.size() >= reply_size_max) return is_complete = false;
      place = {one.number, index + 1, one.tag ^ head_.epoch};
      begin_event(one.count == 0 ? "retract" : "value")
          .append(R"(,"attempt":)")
          .append(std::to_string(one.attempt));
      if (one.count != 0) out.append(R"(,"value":)").append(value);
      out += '}';
    }
    return true;
  });
  if (is_complete && !end.empty()) begin_event("end").append(R"(,"state":")").append(end).append("\"}");
  return out.empty() ? out : out + ']';
}

}  // namespace posthorn::outputs
