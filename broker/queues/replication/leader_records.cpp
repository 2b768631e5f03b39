#include "broker/queues/replication/leader_records.hpp"

#include "broker/queues/salvaged_state.hpp"

#include <utility>

namespace posthorn {

namespace {

constexpr const char* consumed_key = "consumed";

}  // namespace

leader_records::leader_records(const queue_port& port, const recovered_mailbox& recovered)
    : mailbox_{port.id},
      is_stream_{port.stream != nullptr},
      had_consumer_{recovered.records.contains(consumed_key)},
      is_consumer_recorded_{had_consumer_} {
  auto& node = port.origin->node;
  auto stored = counted_publishes::read(recovered.records);
  if (!stored) {
    node.on_store_failure("cannot read from the store: " + port.described + ": " + stored.error().text);
  } else if (node.faults.in_cluster != "no_counting") {
    publishes_ = std::move(*stored);
  }
}

bool leader_records::admit(publish_batch& publishes) {
  const auto& count = publishes.count;
  if (count.incarnation == 0) return false;
  copies_.add(publishes);
  auto from = std::exchange(publishes.from, {});
  const bool has_messages = !publishes.messages.empty();
  if (publishes_.admit(count.node, count.incarnation, count.heard, publishes.messages) && has_messages)
    handles_[count.node] = std::move(from);
  return true;
}

void leader_records::answer(worker_actor::pointer self, std::vector<settlement>& settlements,
                            bool is_deleted) {
  publishes_.collect(settlements);
  if (is_deleted) publishes_.answer_decided();
  for (auto& [node, answers] : publishes_.take_answers()) {
    copies_.settle(node, answers);
    for (auto& one : answers) one.is_full = one.rejected && !is_stream_;
    self->send(handles_.at(node), settled{std::move(answers)});
  }
}

void leader_records::salvage(salvaged_state& into) const {
  for (auto& batch : copies_.batches()) into.accepted.emplace_back(std::move(batch));
}

void leader_records::add_to(outgoing& with, std::span<const settlement> in_batch) {
  auto& records = with.writes.records;
  for (auto& [key, value] : publishes_.take_records(in_batch))
    records.push_back({mailbox_, key, std::move(value)});
  if (had_consumer_ && !std::exchange(is_consumer_recorded_, true))
    records.push_back({mailbox_, consumed_key, "yes"});
}

void leader_records::on_unwritten(outgoing& next) {
  publishes_.on_unwritten();
  is_consumer_recorded_ = false;
  std::erase_if(next.writes.records, [](const mailbox_record& one) {
    return one.key.starts_with(counted_publishes::key_prefix) || one.key == consumed_key;
  });
}

}  // namespace posthorn
