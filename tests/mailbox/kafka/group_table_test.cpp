#include "mailbox/kafka/group_table.hpp"

#include "base/random.hpp"
#include "mailbox/kafka/group_bytes.hpp"
#include "mailbox/kafka/group_payloads.hpp"

#include <catch2/catch_test_macros.hpp>

namespace posthorn::kafka::group_table_test {

using code = error_code;
constexpr std::int32_t session = 10'000, rebalance = 25'000;
constexpr std::int64_t day = 86'400'000;

std::string subscription(std::string_view topic, std::string_view user_data = {}) {
  group_bytes_writer out;
  out.number<std::int16_t>(0);
  out.number<std::int32_t>(1);
  out.number(static_cast<std::int16_t>(topic.size()));
  out.bytes += topic;
  out.string(user_data);
  return out.bytes;
}

group_join joining(member_identity who = {},
                   std::vector<group_protocol> protocols = {{"range", subscription("t")}}) {
  return {std::move(who), "client", "host", session, rebalance, "consumer", std::move(protocols)};
}

// A coordinator whose store is a map.
struct rig {
  [[nodiscard]] group_environment at() const {
    return {now, now + wall_ahead, [this](std::string_view name) { return name == "t" ? &topic : nullptr; },
            0, [this] { return stops; }};
  }
  void apply(group_effects& out) {
    for (auto& [key, value] : table.take_changes()) stored[key] = value;
    std::erase_if(stored, [](const auto& one) { return one.second.empty(); });
    for (auto& one : out.replies) REQUIRE(answers.emplace(one.ticket, std::move(one.answer)).second);
    rebalances += out.rebalance_count;
    dropped.insert(dropped.end(), out.dropped_groups.begin(), out.dropped_groups.end());
  }
  group_ticket send(group_request request) {
    group_effects out;
    table.on(++last, id, std::move(request), at(), out);
    apply(out);
    return last;
  }
  const group_answer& ask(group_request request) { return answers.at(send(std::move(request))); }
  void pass(std::int64_t time) {
    now += time;
    group_effects out;
    if (table.next_deadline().value_or(INT64_MAX) <= now) table.on_time(at(), out);
    apply(out);
  }
  void fail_over() {
    table = group_table{++last};
    REQUIRE(table.restore(stored, at()).has_value());
  }
  // Makes generation 1, in which `a` leads and has "A", and `b` has "B".
  void form() {
    const auto first = send(joining(a)), second = send(joining(b));
    pass(group_limits::first_join_delay);
    a.id = answers.at(first).member;
    b.id = answers.at(second).member;
    send(group_sync{.member = a, .generation = 1, .assignments = {{a.id, "A"}, {b.id, "B"}}});
    REQUIRE(ask(group_sync{b, 1}).assignment == "B");
  }
  code beat(const member_identity& who, std::int32_t generation = 1) {
    return ask(group_heartbeat{who, generation}).error;
  }
  code commit(const partition_offset& offset, const member_identity& who = {}, std::int32_t generation = -1) {
    const auto& answer = ask(group_commit{{{"t", {offset}}}, who, generation});
    return answer.error != code::none ? answer.error : answer.group.offsets.at(0).partitions.at(0).error;
  }
  std::int64_t committed(std::int32_t partition) {
    return ask(group_read_offsets{std::vector{topic_offsets{"t", {{partition}}}}})
        .group.offsets.at(0)
        .partitions.at(0)
        .offset;
  }
  const group_description& group() { return ask(group_describe{}).group; }

  group_table table{0};
  std::string id = "g";
  topic_definition topic{.partition_count = 100};
  std::int64_t now = 1000 * day, rebalances = 0, wall_ahead = 0;
  downtime stops;
  std::vector<std::string> dropped;
  group_ticket last = 0;
  group_records stored;
  std::map<group_ticket, group_answer> answers;
  member_identity a, b;
};

TEST_CASE_METHOD(rig, "members that start together vote for a common protocol in one rebalance", "[groups]") {
  const auto first = send(joining({}, {{"own", ""}, {"x", "1x"}, {"y", "1y"}}));
  pass(499);
  send(joining({}, {{"y", "2y"}, {"x", "2x"}}));
  const auto third = send(joining({}, {{"y", "3y"}, {"x", "3x"}}));
  CHECK(answers.empty());
  CHECK(ask(joining({}, {{"own", ""}})).error == code::inconsistent_group_protocol);
  pass(1);
  CHECK(answers.at(third).group.protocol == "y");
  CHECK(answers.at(third).leader == answers.at(first).member);
  CHECK(answers.at(third).group.members.empty());
  std::set<std::string> seen;
  for (const auto& one : answers.at(first).group.members) seen.insert(one.metadata);
  CHECK(seen == std::set<std::string>{"1y", "2y", "3y"});
  CHECK(rebalances == 1);
}

TEST_CASE_METHOD(rig, "a rejoin rebalances only for the leader or a new subscription", "[groups]") {
  form();
  CHECK(ask(joining(b)).group.generation == 1);
  CHECK(beat(a) == code::none);
  SECTION("the leader") { send(joining(a)); }
  SECTION("a subscription") { send(joining(b, {{"range", subscription("other")}})); }
  CHECK(beat(a) == code::rebalance_in_progress);
}

TEST_CASE_METHOD(rig, "a silent member is removed when its session ends", "[groups]") {
  form();
  pass(session - 1);
  CHECK(commit({0, 1}, a, 1) == code::none);
  CHECK(group().state == group_state::stable);
  pass(1);
  CHECK(beat(a) == code::rebalance_in_progress);
  CHECK(beat(b) == code::unknown_member_id);
}

TEST_CASE_METHOD(rig, "heartbeats do not extend the deadlines of a rebalance, and waiting members stay",
                 "[groups]") {
  form();
  auto waiting = send(joining(b, {{"range", "changed"}}));
  auto expected = code::none;
  SECTION("the leader never joins") {}
  SECTION("the leader never assigns") {
    send(joining(a));
    waiting = send(group_sync{b, 2});
    expected = code::rebalance_in_progress;
  }
  for (int step = 0; step < 5; ++step) {
    CHECK(!answers.contains(waiting));
    beat(a, group().generation);
    pass(rebalance / 5);
  }
  CHECK(answers.at(waiting).error == expected);
  CHECK(beat(a, 2) == code::unknown_member_id);
  CHECK(group().member_count == 1);
}

TEST_CASE_METHOD(rig, "a static member's return rebalances only if its topics have changed", "[groups]") {
  a.instance = "a";
  form();
  const auto& back = ask(joining({"", "a"}, {{"range", subscription("t", "other user data")}}));
  fail_over();
  CHECK(beat(a) == code::fenced_instance_id);
  CHECK(ask(group_sync{{back.member, "a"}, 1}).assignment == "A");
  CHECK(beat(b) == code::none);
  send(joining({"", "a"}, {{"range", subscription("other")}}));
  CHECK(beat(b) == code::rebalance_in_progress);
}

TEST_CASE_METHOD(rig, "a new coordinator restarts the sessions, and revives no member", "[groups]") {
  form();
  pass(session - 1);
  fail_over();
  pass(session - 1);
  CHECK(beat(a) == code::none);
  send(joining());
  pass(1);
  fail_over();
  CHECK(beat(b) == code::unknown_member_id);
  CHECK(beat(a) == code::rebalance_in_progress);
  CHECK(ask(joining(a)).group.members.size() == 1);
}

TEST_CASE_METHOD(rig, "the offsets of an empty group last as long as their topic", "[groups]") {
  form();
  CHECK(commit({0, 5}, a, 1) == code::none);
  send(group_leave{{a, b}});
  pass(400 * day);
  fail_over();
  pass(400 * day);
  CHECK(committed(0) == 5);
  topic.id[0] = std::byte{1};
  pass(day);
  CHECK(stored.empty());
  CHECK(table.size() == 0);
}

TEST_CASE_METHOD(rig, "a full coordinator drops the oldest groups that were unused for a week", "[groups]") {
  table = group_table{0, 64'000};
  const auto commit_as = [this](const std::string& group) {
    id = group;
    return commit({0, 5});
  };
  for (int count = 0; commit_as("old-" + std::to_string(count)) == code::none; ++count) pass(1);
  pass(6 * day);
  CHECK(commit_as("old-0") == code::none);
  CHECK(commit_as("new") == code::policy_violation);

  // Neither a stop nor a change of the wall clock makes a group older.
  stops.add(now, now + 30 * day);
  pass(30 * day);
  wall_ahead = 30 * day;
  CHECK(commit_as("new") == code::policy_violation);
  CHECK(dropped.empty());

  pass(day);
  CHECK(commit_as("new") == code::none);
  REQUIRE(!dropped.empty());
  CHECK(dropped.front() == "old-1");
  CHECK(dropped.size() < 10);
  fail_over();
  for (const auto& [group, offset] : {std::pair{"old-0", 5}, {"old-1", -1}, {"old-20", 5}, {"new", 5}}) {
    id = group;
    CHECK(committed(0) == offset);
  }
}

TEST_CASE_METHOD(rig, "the offsets of a deleted topic are erased without a request", "[groups]") {
  commit({0, 5});
  commit({1, 5});
  CHECK(stored.size() == 3);
  topic.id[0] = std::byte{1};
  pass(60'000);
  CHECK(stored.size() == 1);
}

TEST_CASE_METHOD(rig, "a request for offsets looks up only the topics that it names", "[groups]") {
  std::set<std::string> looked_up;
  auto counting = at();
  counting.find_topic = [&](std::string_view name) {
    looked_up.emplace(name);
    return &topic;
  };
  group_effects out;
  const std::vector named{topic_offsets{"t", {{0, 5}}}};
  table.on(++last, id, group_commit{{topic_offsets{"other", {{0, 5}}}}}, counting, out);
  looked_up.clear();
  table.on(++last, id, group_commit{named}, counting, out);
  table.on(++last, id, group_read_offsets{named}, counting, out);
  table.on(++last, id, group_delete_offsets{named}, counting, out);
  CHECK(looked_up == std::set<std::string>{"t"});
}

TEST_CASE_METHOD(rig, "a commit erases the offsets of an earlier topic with the same name", "[groups]") {
  commit({0, 5});
  commit({1, 5});
  topic.id[0] = std::byte{1};
  commit({0, 2});
  fail_over();
  CHECK(committed(0) == 2);
  CHECK(committed(1) == -1);
}

TEST_CASE_METHOD(rig, "a full coordinator rejects growth and still moves existing offsets", "[groups]") {
  table = group_table{0, 8000};
  std::int32_t partition = 0;
  while (commit({partition, 1}) == code::none) ++partition;
  CHECK(commit({partition, 1}) == code::policy_violation);
  CHECK(table.size() <= 8000);
  CHECK(commit({0, 2}) == code::none);
  id = "other";
  CHECK(commit({0, 1}) == code::policy_violation);
  CHECK(ask(joining()).error == code::group_max_size_reached);
  id = "g";
  CHECK(ask(group_delete{}).error == code::none);
  CHECK(table.size() == 0);
  CHECK(stored.empty());
}

TEST_CASE_METHOD(rig, "subscriptions and assignments count for a group's size", "[groups]") {
  form();
  const std::string large(group_limits::members_size_max, 'x');
  CHECK(ask(joining(b, {{"range", large}})).error == code::group_max_size_reached);
  send(joining(a));
  send(joining(b));
  const auto waiting = send(group_sync{b, 2});
  CHECK(ask(group_sync{.member = a, .generation = 2, .assignments = {{b.id, large}}}).error ==
        code::group_max_size_reached);
  CHECK(answers.at(waiting).error == code::rebalance_in_progress);
}

TEST_CASE_METHOD(rig, "a coordinator does not start with a truncated record", "[groups]") {
  form();
  commit({0, 5}, a, 1);
  REQUIRE(stored.size() == 2);
  for (const auto& one : stored) {
    for (auto damaged = stored; !damaged[one.first].empty();) {
      damaged[one.first].pop_back();
      CHECK(group_table{0}.restore(damaged, at()).has_error());
    }
  }
}

TEST_CASE("the payloads of consumers are read as far as their topics", "[groups]") {
  using namespace std::string_view_literals;
  const auto assignment = "\0\3\0\0\0\1\0\1t\0\0\0\2\0\0\0\4\0\0\1\0later fields"sv;
  CHECK(assigned_topics(assignment) == std::vector<assigned_topic>{{"t", {4, 256}}});
  CHECK(!assigned_topics(assignment.substr(0, 20)));
  CHECK(subscribed_topics("\0\0\0\0\0\3\0\1y\0\1x\0\1y"sv) == std::vector{"x"sv, "y"sv});
  CHECK(!subscribed_topics("\0\0\xff\xff\xff\xff"sv));
}

TEST_CASE("in random histories, every request gets one reply and every generation one assignment",
          "[groups]") {
  std::size_t assigned_count = 0;
  for (std::uint64_t seed = 0; seed < 100; ++seed) {
    CAPTURE(seed);
    const auto below = [state = std::make_shared<std::uint64_t>(seed)](std::uint64_t end) {
      return next_random(*state) % end;
    };
    rig r;
    r.commit({0, 1});
    group_ticket first_open = 1;
    for (int step = 0; step < 300; ++step) {
      const auto& group = r.group();
      auto who =
          group.members.empty() ? member_identity{} : group.members[below(group.members.size())].identity;
      if (below(12) == 0) who = {"", below(2) == 0 ? std::optional{std::to_string(below(2))} : std::nullopt};
      if (const auto choice = below(20); choice < 8) {
        auto join = joining(who, {{std::to_string(below(3)), ""}, {"0", ""}});
        if (below(4) == 0) join.protocols.pop_back();
        join.gets_id_first = below(4) == 0;
        r.send(join);
      } else if (choice < 15) {
        group_sync sync{who, group.generation};
        for (const auto& one : group.members)
          sync.assignments.push_back({one.identity.id, std::to_string(step)});
        r.send(sync);
      } else if (choice < 18) {
        r.pass(static_cast<std::int64_t>(below(session / 2)));
      } else if (choice == 18) {
        r.send(group_leave{{who}});
      } else if (step < 150) {
        r.fail_over();
        first_open = r.last + 1;
      }
    }
    for (int week = 0; week < 6; ++week) r.pass(7 * day);
    for (auto ticket = first_open; ticket <= r.last; ++ticket) REQUIRE(r.answers.contains(ticket));
    std::map<std::int32_t, std::string> assigned;
    for (const auto& one : r.answers) {
      const auto& answer = one.second;
      if (!answer.assignment.empty())
        REQUIRE(assigned.emplace(answer.group.generation, answer.assignment).first->second ==
                answer.assignment);
    }
    assigned_count += assigned.size();
    REQUIRE(r.committed(0) == 1);
    r.topic.id[0] = std::byte{1};
    r.pass(day);
    REQUIRE(r.stored.empty());
    REQUIRE(r.table.size() == 0);
  }
  CHECK(assigned_count > 500);
}

}  // namespace posthorn::kafka::group_table_test
