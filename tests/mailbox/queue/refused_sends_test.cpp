// A sender that repeats refused messages keeps its order at a full mailbox.
#include "mailbox/queue/refused_sends.hpp"

#include "mailbox/message/properties.hpp"
#include "mailbox/queue/mailbox.hpp"

#include <catch2/catch_test_macros.hpp>

#include <string>
#include <vector>

namespace refused_sends_test {

using namespace posthorn;

namespace {

envelope_ptr stamped(const sender_stamp& stamp) {
  return with_stamp(make_envelope("", "stock/lamp", {}, false, {}), stamp);
}

// It has room for one message.
struct narrow_mailbox {
  static mailbox_rules rules() {
    mailbox_rules out;
    out.length_max = 1;
    out.on_overflow = mailbox_rules::overflow::reject_publish;
    return out;
  }

  mailbox box{false, mailbox_limits{}, recovered_mailbox{}, rules()};

  bool takes(const sender_stamp& stamp, std::int64_t now = 1) {
    const auto before = box.ready_count();
    std::vector<arrival> one{arrival{stamped(stamp), publisher_id{1}, 1}};
    effects out;
    box.publish(one, out, now);
    return box.ready_count() > before;
  }
  void make_room() {
    effects out;
    (void)box.purge(out);
  }
};

}  // namespace

TEST_CASE("a stamp replaces a cluster id, and leaves the other properties as they are", "[order]") {
  basic_properties given;
  given.type = "add";
  given.cluster_id = "theirs";
  std::string encoded;
  encode_properties(given, encoded);
  const auto message = make_envelope("", "stock/lamp", std::as_bytes(std::span{encoded}), true, {});
  CHECK(stamp_of(message->properties()).sender == 0);
  const sender_stamp stamp{UINT64_MAX, 26};
  const auto copy = with_stamp(message, stamp);
  CHECK(stamp_of(copy->properties()) == stamp);
  given.cluster_id = "@ffffffffffffffff.1a";
  CHECK(decode_properties(copy->properties()).value() == given);
}

TEST_CASE("a later message does not take the room before a refused one", "[order]") {
  narrow_mailbox to;
  CHECK(to.takes({7, 1}));
  CHECK(!to.takes({7, 2}));
  to.make_room();
  CHECK(!to.takes({7, 3}));

  SECTION("the repeated messages arrive in order") {
    CHECK(to.takes({7, 2}));
    to.make_room();
    CHECK(!to.takes({7, 4}));
    CHECK(to.takes({7, 3}));
  }
  SECTION("another sender goes on") { CHECK(to.takes({8, 3})); }
  SECTION("a message that its sender has given up holds nothing") { CHECK(to.takes({7, 3})); }
  SECTION("a message that is still repeated holds the next") {
    CHECK(to.takes({8, 1}));
    CHECK(!to.takes({7, 2}));
    to.make_room();
    CHECK(!to.takes({7, 3}));
  }
  SECTION("a silent sender is forgotten") { CHECK(to.takes({7, 4}, 3 * refused_sends::silence_max)); }
}

TEST_CASE("a look passes over hidden messages, and finds all others between them", "[order]") {
  constexpr consumer_id own{1};
  mailbox box{false, mailbox_limits{}};
  effects out;
  box.add_consumer({.id = own, .prefetch = 8, .credit = 1 << 20});
  std::vector<arrival> messages;
  for (std::uint64_t n = 1; n <= 7; ++n) messages.push_back(arrival{stamped({7, 0}), publisher_id{1}, n});
  box.publish(messages, out);
  box.dispatch(out);
  REQUIRE(box.held_count() == 7);
  using numbers = std::vector<std::uint64_t>;
  const auto seen = [&box](bool skips_hidden) {
    const auto page = box.look(sequence{}, 100, nullptr, skips_hidden);
    numbers found;
    for (const auto& one : page.messages) found.push_back(one.at.value);
    return found;
  };
  for (const auto at : numbers{1, 2, 4, 6, 7}) box.defer(own, sequence{at}, /*is_hidden=*/true);
  box.defer(own, sequence{3}, /*is_hidden=*/false);
  CHECK(seen(true) == numbers{3, 5});
  box.end_deferral(sequence{6});
  CHECK(seen(true) == numbers{3, 5, 6});
  CHECK(seen(false).size() == 7);
}

}  // namespace refused_sends_test
