#include "mailbox/kafka/participant_table.hpp"

#include "mailbox/kafka/stored_numbers.hpp"

#include <algorithm>

namespace posthorn::kafka {
namespace {

constexpr char participant_format = 1;
constexpr std::size_t closed_entry_numbers = 5, open_entry_numbers = 13;
constexpr std::size_t entries_forgotten_at_once_max = 4096;

step_reply check_participant(const participant_entry& entry, std::int64_t serial) {
  if (entry.open && entry.open->opened.serial == serial && !entry.open->is_suspect)
    return {step_result::done, entry.open->count};
  return {entry.ended == serial && entry.was_committed ? step_result::committed : step_result::lost};
}

participant_entry::outcome end_participation(participant_entry& entry, const step_request& request) {
  const bool commits = request.step == transaction_step::commit;
  if (request.serial <= entry.ended) {
    const bool is_opposite = request.serial == entry.ended && commits != entry.was_committed;
    return {{is_opposite ? step_result::lost : step_result::done}};
  }
  if (entry.open && entry.open->opened.serial > request.serial) return {{step_result::done}};
  const auto count = entry.open ? entry.open->count : 0;
  entry.ended = request.serial;
  entry.was_committed = commits;
  return {{commits && count < request.count ? step_result::lost : step_result::done},
          std::exchange(entry.open, std::nullopt),
          true};
}

}  // namespace

std::string participant_key(std::int64_t producer) {
  return std::string{participant_key_prefix} + std::to_string(producer);
}

step_request transaction_part::inquiry() const noexcept {
  auto out = opened;
  out.step = transaction_step::inquire;
  out.count = 0;
  return out;
}

participant_entry::outcome participant_entry::on(const step_request& request, std::int64_t now,
                                                 std::int64_t gap_at) {
  if (request.step == transaction_step::check) return {check_participant(*this, request.serial)};
  if (request.step == transaction_step::inquire || (open && open->opened.serial < request.serial))
    return {{step_result::wait}};
  outcome out{{step_result::done}};
  if (request.step != transaction_step::open) {
    out = end_participation(*this, request);
  } else if (opens(request)) {
    open = part{.opened = request, .is_suspect = request.began_at != 0 && gap_at > request.began_at};
    out.has_changed = true;
  }
  if (out.has_changed) {
    producer = {request.producer.id, std::max(producer.epoch, request.producer.epoch)};
    seen_at = now;
  }
  return out;
}

bool participant_entry::opens(const step_request& request) const noexcept {
  return request.step == transaction_step::open && !open && request.serial > ended;
}

error_code participant_entry::admit(std::int16_t epoch, std::int64_t owner) const noexcept {
  if (epoch < producer.epoch) return error_code::invalid_producer_epoch;
  // The end of a suspect transaction may have been lost, and the data may belong to a later one.
  if (!open || open->is_suspect) return error_code::invalid_txn_state;
  if (owner != open->opened.owner) return error_code::invalid_producer_id_mapping;
  return open->opened.producer.epoch == epoch ? error_code::none : error_code::invalid_txn_state;
}

std::string participant_entry::stored() const {
  std::vector<std::int64_t> numbers{producer.id, producer.epoch, ended, seen_at, was_committed ? 1 : 0};
  if (open) {
    const auto& opened = open->opened;
    numbers.insert(numbers.end(), {opened.producer.epoch, opened.serial, opened.deadline, opened.coordinator,
                                   open->first_offset, open->count, open->is_suspect ? 1 : 0, opened.owner});
  }
  return participant_format + stored_numbers(numbers);
}

std::optional<participant_entry> participant_entry::read(std::string_view stored) {
  if (!stored.starts_with(participant_format)) return std::nullopt;
  const auto numbers = numbers_in(stored.substr(1));
  if (numbers.size() != closed_entry_numbers && numbers.size() != open_entry_numbers) return std::nullopt;
  participant_entry out{
      {numbers[0], static_cast<std::int16_t>(numbers[1])}, numbers[2], numbers[3], numbers[4] != 0};
  if (numbers.size() == closed_entry_numbers) return out;
  if (numbers[6] <= out.ended) return std::nullopt;
  const step_request opened{.step = transaction_step::open,
                            .producer = {numbers[0], static_cast<std::int16_t>(numbers[5])},
                            .serial = numbers[6],
                            .deadline = numbers[7],
                            .coordinator = static_cast<std::int32_t>(numbers[8]),
                            .owner = numbers[12]};
  out.open = part{opened, numbers[9], numbers[10], numbers[11] != 0};
  return out;
}

std::optional<step_request> step_after_inquiry(step_request inquiry, step_reply reply) noexcept {
  if (reply.result != step_result::committed && reply.result != step_result::aborted) return std::nullopt;
  inquiry.step = reply.result == step_result::committed ? transaction_step::commit : transaction_step::abort;
  return inquiry;
}

const participant_entry* participant_table::find(std::int64_t producer) const {
  const auto found = all_.find(producer);
  return found == all_.end() ? nullptr : &found->second;
}

void participant_table::set(std::int64_t producer, const std::optional<participant_entry>& entry) {
  if (const auto known = all_.extract(producer)) {
    open_.erase(producer);
    closed_by_age_.erase({known.mapped().seen_at, producer});
    if (const auto& part = known.mapped().open) first_offsets_.erase(part->first_offset);
  }
  if (!entry) return;
  all_.emplace(producer, *entry);
  if (entry->open) {
    open_.insert(producer);
    if (entry->open->first_offset >= 0) first_offsets_.insert(entry->open->first_offset);
  } else {
    closed_by_age_.emplace(entry->seen_at, producer);
  }
}

std::int64_t participant_table::first_open_offset() const noexcept {
  return first_offsets_.empty() ? INT64_MAX : *first_offsets_.begin();
}

std::vector<step_request> participant_table::inquiries(std::int64_t now) const {
  std::vector<step_request> out;
  for (const auto producer : open_) {
    const auto& part = *all_.at(producer).open;
    if (part.is_suspect || part.opened.deadline <= now - inquiry_interval) out.push_back(part.inquiry());
  }
  return out;
}

std::vector<std::int64_t> participant_table::forgettable(std::int64_t now) const {
  std::vector<std::int64_t> out;
  for (const auto& [seen_at, producer] : closed_by_age_) {
    const bool stays = closed_by_age_.size() - out.size() <= closed_max && seen_at > now - closed_lifetime;
    if (stays || out.size() == entries_forgotten_at_once_max) break;
    out.push_back(producer);
  }
  return out;
}

}  // namespace posthorn::kafka
