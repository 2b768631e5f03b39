#include "broker/restore/stranded_messages.hpp"

#include "access/group_record.hpp"
#include "mailbox/message/addressed_message.hpp"
#include "mailbox/message/outbox_ids.hpp"
#include "tests/persist/scratch.hpp"

#include <catch2/catch_test_macros.hpp>

#include <algorithm>

namespace posthorn::stranded_tests {

void add_split_shard(access_registry& access, const std::string& kind, group_id ancestor,
                     group_id successor) {
  group_record shard{successor, {}, 3, {1}};
  shard.kinds = {kind};
  shard.service = kind;
  shard.keys[kind] = {};
  shard.ancestors = {ancestor};
  REQUIRE(access.restore(shard.name(), shard.text()));
}

TEST_CASE("a restore delivers the outboxes from before and after a split in the order of their messages") {
  access_registry access;
  add_split_shard(access, "first", {1}, {4});
  add_split_shard(access, "second", {2}, {3});
  // The receiver's shard was split, and then the sender's.
  const std::vector<std::string> routes{"group 1 to second/2", "group 1 to second/3", "group 4 to second/3"};
  const scratch_directory directory;
  std::vector<mailbox_id> outboxes;
  {
    const auto backup = open_store(directory);
    recover(*backup);
    for (const auto& route : routes) {
      outboxes.push_back(outbox_between(lasting_hash(route), outbox_for::actors));
      REQUIRE(write(*backup, outboxes.back(), {{{{1}, with_address("second/a", *message_of(route))}}, {}}));
    }
  }
  REQUIRE_FALSE(std::is_sorted(outboxes.begin(), outboxes.end()));

  const auto restored = open_store(directory);
  auto recovered = recover(*restored);
  REQUIRE(deliver_stranded_letters(*restored, recovered, access).value().delivered == routes.size());
  const auto actor = restored->read_state("/actors/second/a").value();
  REQUIRE(actor);
  const auto messages = restored->load(actor->mailbox, {{{1}, sequence_end}, 10, 10'000}).value();
  std::vector<std::string> bodies;
  for (const auto& one : messages) bodies.push_back(body_of(*one.message));
  CHECK(bodies == routes);
}

}  // namespace posthorn::stranded_tests
