#include "broker/kafka/held_replies.hpp"

namespace posthorn::kafka {

namespace {

std::size_t described_group_size(const group_description& group) noexcept {
  auto size = sizeof group + group.id.size();
  for (const auto& one : group.members)
    size += sizeof one + one.client_id.size() + one.metadata.size() + one.assignment.size();
  for (const auto& topic : group.offsets) {
    size += sizeof topic + topic.topic.size();
    for (const auto& one : topic.partitions) size += sizeof one + one.metadata.size();
  }
  return size;
}

}  // namespace

void held_replies::add(std::shared_ptr<coordinator_call> asked, group_answer answer) {
  auto size = asked->group.size() + sizeof answer + described_group_size(answer.group) +
              answer.assignment.size() + answer.member_errors.size() * sizeof(error_code);
  for (const auto& one : answer.groups) size += described_group_size(one);
  add([to = std::move(asked), given = std::move(answer)]() mutable { to->answer(std::move(given)); }, size);
}

void held_replies::add(std::shared_ptr<transaction_call> asked, transaction_answer answer) {
  auto size = asked->id.size();
  for (const auto& one : answer.transactions) {
    size += sizeof one + one.id.size();
    for (const auto& name : one.participants) size += sizeof(participant_name) + name.topic.size();
  }
  add([to = std::move(asked), given = std::move(answer)]() mutable { to->answer(std::move(given)); }, size);
}

void held_replies::add(std::function<void()> send_one, std::size_t size) {
  size += sizeof(coordinator_call);
  size_ += size;
  *total_ += size;
  sends_.push_back(std::move(send_one));
}

void held_replies::send() {
  for (const auto& one : sends_) one();
}

}  // namespace posthorn::kafka
