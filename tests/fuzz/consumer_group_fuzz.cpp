// The input is read as a consumer's subscription, as its assignment, and as the records of a group and of an offset.
// It is also read as each record and message of transactions.
//
// Beyond not crashing, this must hold: an accepted record is written back with the same content, and a coordinator can
// describe its group and let all members expire.
#include "mailbox/kafka/group_payloads.hpp"
#include "mailbox/kafka/group_table.hpp"
#include "mailbox/kafka/topic_encryption.hpp"
#include "mailbox/kafka/transaction_messages.hpp"
#include "mailbox/kafka/transaction_records.hpp"
#include "tests/base/test_keys.hpp"
#include "tests/fuzz/invariant.hpp"

namespace {

template <class Read, class Write>
void check_round_trip(std::string_view input, Read read, Write write) {
  const auto value = read(input);
  if (!value) return;
  const auto written = write(*value);
  const auto again = read(written);
  posthorn::fuzz::require(again && write(*again) == written, "a second round trip changes nothing");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace posthorn::kafka;
  using namespace posthorn::fuzz;
  const auto input = chars_of(std::as_bytes(std::span{data, size}));
  check_round_trip(input, read_transactional_id, transaction_record_value);
  check_round_trip(input, read_pending_offset, pending_offset_value);
  check_round_trip(input, read_coordinator_gap, coordinator_gap_value);
  check_round_trip(input, decode_transaction_message, encode_transaction_message);
  check_round_trip(input, decode_step_reply, encode_step_reply);
  check_round_trip(input, decode_transaction_answer, encode_transaction_answer);
  if (const auto topics = subscribed_topics(input))
    require(topics->size() <= size / 2, "each topic takes bytes");
  if (const auto topics = assigned_topics(input))
    require(topics->size() <= size / 6, "each assignment takes bytes");
  if (const auto offset = read_offset_record(offset_record_key(1, {}, 0), input))
    require(offset_record_value(offset->topic, offset->value) == input,
            "an offset is written as it was read");

  const auto key = group_record_key(1);
  const auto group = read_group_record(key, input);
  static const auto keys = posthorn::test_key_ring({"/"});
  const auto decrypted = decrypt_group_record(key, std::string{input}, *keys);
  require(decrypted ? *decrypted == input : !group,
          "a clear record passes, and a forged ciphertext does not");
  if (!group) return 0;
  const auto written = group_record_value(group->id, group->empty_since, group->roster);
  const auto again = read_group_record(key, written);
  require(again && group_record_value(again->id, again->empty_since, again->roster) == written,
          "a group is unchanged");

  group_table table{0};
  group_effects out;
  require(table.restore({{key, written}}, {1, 1}).has_value(), "a coordinator takes the group");
  table.on(1, {}, group_list{.with_members = true}, {1, 1}, out);
  require(out.replies.at(0).answer.groups.at(0).members.size() == group->roster.members.size(),
          "all members are listed");
  table.on_time({INT64_MAX / 2, 1}, out);
  table.on(2, {}, group_list{}, {INT64_MAX / 2, 1}, out);
  for (const auto& one : out.replies.at(1).answer.groups)
    require(one.state == group_state::empty, "silent members expire");
  return 0;
}
