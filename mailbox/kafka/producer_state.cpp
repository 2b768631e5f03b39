#include "mailbox/kafka/producer_state.hpp"

#include "mailbox/kafka/stored_numbers.hpp"

namespace posthorn::kafka {

std::optional<append_outcome> producer_state::check(const batch_header& batch) const {
  if (batch.producer_epoch < epoch) return append_outcome{error_code::invalid_producer_epoch};
  std::int64_t expected = 0;
  if (batch.producer_epoch == epoch) {
    for (const auto& known : batches) {
      if (known.sequence == batch.base_sequence && known.count == batch.count)
        return append_outcome{.offset = known.offset};
    }
    expected = (batches.back().sequence + batches.back().count) % (std::int64_t{INT32_MAX} + 1);
  }
  if (batch.base_sequence != expected) return append_outcome{error_code::out_of_order_sequence};
  return std::nullopt;
}

void producer_state::add(const batch_header& batch, std::int64_t offset, std::int64_t now) {
  if (batch.producer_epoch != epoch) batches.clear();
  if (batches.size() == batches_max) batches.erase(batches.begin());
  batches.push_back({batch.base_sequence, batch.count, offset});
  id = batch.producer;
  epoch = batch.producer_epoch;
  seen_at = now;
}

std::string producer_state::stored() const {
  std::vector<std::int64_t> numbers{id, epoch, seen_at};
  for (const auto& known : batches)
    numbers.insert(numbers.end(), {known.sequence, known.count, known.offset});
  return stored_numbers(numbers);
}

std::optional<producer_state> producer_state::read(std::string_view stored) {
  const auto numbers = numbers_in(stored);
  if (numbers.size() < 6 || numbers.size() % 3 != 0 || numbers.size() > 3 + 3 * batches_max)
    return std::nullopt;
  producer_state out{numbers[0], numbers[1], numbers[2]};
  for (std::size_t at = 3; at < numbers.size(); at += 3)
    out.batches.push_back({numbers[at], numbers[at + 1], numbers[at + 2]});
  return out;
}

}  // namespace posthorn::kafka
