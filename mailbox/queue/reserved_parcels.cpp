#include "mailbox/queue/reserved_parcels.hpp"

#include "base/random.hpp"

#include <algorithm>

namespace posthorn {

std::vector<sequence_range> reserved_parcels::link_state::sequences(std::uint64_t last_position) const {
  std::vector<sequence_range> out;
  for (const auto& one : entries) {
    if (one.position > last_position) break;
    if (out.empty() || out.back().last.value + 1 != one.at.value) out.push_back({one.at, one.at});
    out.back().last = one.at;
  }
  return out;
}

void reserved_parcels::restore(std::span<const recorded_parcel> parcels, std::int64_t now) {
  for (const auto& stored : parcels) {
    auto& link = links_[stored.link] = {.detached_at = now, .id = stored.id, .step = phase::due};
    for (const auto& [position, range] : stored.runs) {
      for (auto at = range.first; at <= range.last; ++at.value)
        link.entries.push_back({position + at.value - range.first.value, at});
    }
    box_.claim(link.holder(), link.sequences(), read_, now);
    std::erase_if(link.entries, [&](const entry& one) { return !box_.holds(link.holder(), one.at); });
  }
  mark_changed();
}

std::optional<consumer_id> reserved_parcels::consumer_of(std::uint64_t link) const {
  const auto found = links_.find(link);
  return found != links_.end() ? found->second.consumer : std::nullopt;
}

void reserved_parcels::attach(consumer_spec consumer, const link_request& request, effects& out) {
  auto& link = links_[request.link];
  expects(!link.consumer, "a link has one consumer");
  if (request.parcel == link.id) settle(link, request.position, out);
  if (request.what == link_request::mode::release) release(link);
  link.consumer = consumer.id;
  link.takes = request.what == link_request::mode::take;
  consumers_[consumer.id] = request.link;
  if (!link.entries.empty() && link.step != phase::gathered) {
    record(link);
  }
  if (!link.takes) return;
  if (consumer.prefetch == 0 || consumer.prefetch > parcel_count_max) consumer.prefetch = parcel_count_max;
  consumer.credit = link.entries.empty() ? std::int64_t{parcel_size_max} : 0;
  box_.add_consumer(consumer);
}

void reserved_parcels::detach(consumer_id consumer, std::int64_t now) {
  const auto found = consumers_.extract(consumer);
  if (!found) return;
  auto& link = links_.at(found.mapped());
  link.consumer.reset();
  link.takes = false;
  link.detached_at = now;
}

std::uint64_t reserved_parcels::acknowledge(std::span<const sequence_range> ids, effects& out) {
  std::uint64_t count = 0;
  for (auto& one : links_) {
    auto& link = one.second;
    if (std::ranges::find(ids, sequence_range{{link.id}, {link.id}}) == ids.end()) continue;
    count += link.entries.size();
    settle(link, UINT64_MAX, out);
  }
  return count;
}

void reserved_parcels::settle(link_state& link, std::uint64_t last_position, effects& out) {
  if (link.entries.empty()) return;
  box_.acknowledge(link.holder(), link.sequences(last_position), out);
  std::erase_if(link.entries, [last_position](const entry& one) { return one.position <= last_position; });
  if (link.entries.empty() && link.takes) box_.set_credit(link.consumer.value(), parcel_size_max);
  record(link);
}

void reserved_parcels::release(link_state& link) {
  if (link.entries.empty()) return;
  box_.give_back(link.holder(), link.sequences());
  link.entries.clear();
  record(link);
}

void reserved_parcels::release_detached(std::int64_t since) {
  for (auto& [name, link] : links_) {
    if (!link.consumer && link.detached_at <= since) release(link);
  }
}

std::optional<std::int64_t> reserved_parcels::next_abandoned_at() const {
  std::optional<std::int64_t> first;
  for (const auto& [name, link] : links_) {
    if (!link.consumer)
      first = std::min(first.value_or(INT64_MAX), link.detached_at + abandoned_after.count());
  }
  return first;
}

void reserved_parcels::record(link_state& link) {
  link.step = stored_ == survivors::none ? phase::recorded : phase::due;
  if (link.step == phase::due) mark_changed();
}

void reserved_parcels::mark_changed() {
  is_changed_ = true;
  box_.demand_batch();
}

void reserved_parcels::gather(link_state& link, delivery& one) {
  if (link.entries.empty()) {
    link.id = parcel_id_min | next_random(random_) % parcel_id_min;
    link.step = phase::gathered;
  }
  expects(link.step == phase::gathered, "a link has no credit while it has a parcel");
  const bool is_stored =
      stored_ == survivors::all || (stored_ == survivors::persistent && one.message->persistent());
  link.entries.push_back(
      {link.entries.size() + 1, one.at, std::move(one.message), is_stored, one.redelivered});
}

std::uint64_t reserved_parcels::collect(effects& out) {
  std::erase_if(links_, [](const auto& one) { return !one.second.consumer && one.second.entries.empty(); });
  for (auto& one : out.deliveries) {
    if (const auto found = consumers_.find(one.to); found != consumers_.end())
      gather(links_.at(found->second), one);
  }
  std::erase_if(out.deliveries, [](const delivery& one) { return !one.message; });
  const auto is_unwritten = [first = box_.first_unwritten()](const entry& one) {
    return one.is_stored && one.at >= first;
  };
  std::uint64_t surplus = 0;
  for (auto& [name, link] : links_) {
    if (link.entries.empty()) continue;
    if (!box_.known(link.holder())) {
      box_.set_credit(link.consumer.value(), 0);
      box_.set_aside(link.consumer.value(), link.holder(), link.sequences());
    }
    if (link.step == phase::gathered && std::ranges::none_of(link.entries, is_unwritten)) record(link);
    if (link.step != phase::recorded || !link.consumer) continue;
    link.step = phase::sent;
    if (auto packed = pack(link)) {
      out.deliveries.push_back({*link.consumer, {link.id}, std::move(packed)});
      surplus += link.entries.size() - 1;
    } else {
      release(link);
      link.takes = false;
    }
  }
  return surplus;
}

envelope_ptr reserved_parcels::pack(link_state& link) const {
  std::size_t size = 0;
  for (auto& one : link.entries) {
    if (!one.message) one.message = read_({{one.at, one.at}, 1, 0}).at(0).message;
    size += one.message->footprint();
  }
  std::string body;
  body.reserve(size);
  append_to_parcel(body, parcel_head{link.id});
  for (auto& one : link.entries) {
    append_to_parcel(body, *one.message, one.position, one.redelivered);
    if (one.is_stored) one.message.reset();
  }
  return envelope_of_parcel(body);
}

std::vector<consumer_id> reserved_parcels::finished_consumers() const {
  std::vector<consumer_id> out;
  for (const auto& [name, link] : links_) {
    if (link.consumer && !link.takes && link.entries.empty() && link.step >= phase::recorded)
      out.push_back(*link.consumer);
  }
  return out;
}

std::optional<std::vector<recorded_parcel>> reserved_parcels::take_record() {
  if (!std::exchange(is_changed_, false)) return std::nullopt;
  is_recording_ = true;
  std::vector<recorded_parcel> out;
  for (auto& [name, link] : links_) {
    if (link.step == phase::due) link.step = phase::recording;
    if (link.entries.empty() || link.step == phase::gathered) continue;
    auto& parcel = out.emplace_back(recorded_parcel{name, link.id});
    for (const auto& one : link.entries) {
      if (one.is_stored) parcel.add(one.position, one.at);
    }
  }
  return out;
}

void reserved_parcels::on_recorded(bool is_written) {
  if (!std::exchange(is_recording_, false)) return;
  for (auto& [name, link] : links_) {
    if (link.step == phase::recording) link.step = is_written ? phase::recorded : phase::due;
  }
  if (!is_written) mark_changed();
}

}  // namespace posthorn
