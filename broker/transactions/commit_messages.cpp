#include "broker/transactions/commit_messages.hpp"

#include "mailbox/kafka/group_bytes.hpp"

#include <utility>
#include <variant>

namespace posthorn::two_phase_commit {

namespace {

template <class Item, class Read>
std::vector<Item> read_commit_list(kafka::group_bytes_reader& in, Read read) {
  std::vector<Item> out;
  for (auto left = in.number<std::uint32_t>(); left != 0 && in.is_good(); --left) out.push_back(read());
  return out;
}

commit_target read_commit_target(kafka::group_bytes_reader& in) {
  commit_target out{{in.number<std::uint64_t>()}, std::string{in.string()}};
  out.sizes = read_commit_list<message_size>(in, [&in] {
    return message_size{in.number<std::uint32_t>(), in.number<std::uint32_t>()};
  });
  return out;
}

// Returns false unless there is one message for each size.
bool assign_messages(std::vector<commit_target>& targets, std::span<const envelope_ptr> messages) {
  for (auto& one : targets) {
    if (messages.size() < one.sizes.size()) return false;
    const auto own = messages.first(one.sizes.size());
    one.messages.assign(own.begin(), own.end());
    messages = messages.subspan(own.size());
  }
  return messages.empty();
}

}  // namespace

std::string encode_request(const commit_request& request) {
  kafka::group_bytes_writer out;
  out.number(request.step);
  const transaction_record part{request.part};
  out.string(key_of(part));
  out.string(value_of(part));
  out.number(static_cast<std::uint32_t>(request.participants.size()));
  for (const auto one : request.participants) {
    out.number(one.group.value);
    out.number(one.node.value);
  }
  out.number(static_cast<std::uint32_t>(request.targets.size()));
  for (const auto& one : request.targets) {
    out.number(one.id.value);
    out.string(one.name);
    out.number(static_cast<std::uint32_t>(one.sizes.size()));
    for (const auto size : one.sizes) {
      out.number(size.body);
      out.number(size.properties);
    }
  }
  return std::move(out.bytes);
}

result<commit_request> decode_request(std::string_view bytes, std::span<const envelope_ptr> messages) {
  kafka::group_bytes_reader in{bytes};
  commit_request out{in.number<commit_step>()};
  const auto key = in.string();
  auto record = read_transaction_record(key, in.string());
  if (!record) return record.error();
  out.participants = read_commit_list<journal_key>(in, [&in] {
    return journal_key{{in.number<std::uint64_t>()}, {in.number<std::uint64_t>()}};
  });
  out.targets = read_commit_list<commit_target>(in, [&in] { return read_commit_target(in); });
  auto* const part = std::get_if<part_record>(&*record);
  if (!in.is_done() || out.step > commit_step::release || part == nullptr || part->is_committed ||
      (out.step == commit_step::decide && !assign_messages(out.targets, messages)))
    return corrupted("the request of a transaction is malformed");
  out.part = std::move(*part);
  return out;
}

std::string encode_reply(const commit_reply& reply) {
  kafka::group_bytes_writer out;
  out.number(reply.status);
  out.number(reply.why.why);
  out.string(reply.why.text);
  return std::move(out.bytes);
}

result<commit_reply> decode_reply(std::string_view bytes) {
  kafka::group_bytes_reader in{bytes};
  commit_reply out{in.number<reply_status>(), {in.number<refusal::kind>(), std::string{in.string()}}};
  if (!in.is_done() || out.status > reply_status::aborted || out.why.why > refusal::kind::internal_error)
    return corrupted("the reply to a transaction's request is malformed");
  return out;
}

}  // namespace posthorn::two_phase_commit
