#include "mailbox/kafka/transaction_table.hpp"

#include "mailbox/kafka/coordinator_state.hpp"
#include "mailbox/kafka/transaction_messages.hpp"
#include "mailbox/queue/stream_gap.hpp"

#include <catch2/catch_test_macros.hpp>

namespace posthorn::kafka::transaction_table_test {

using code = error_code;
constexpr std::int32_t timeout = 60'000;

// A coordinator whose store is a map. Its participants are its own groups and two partitions.
struct rig {
  rig() { init(); }

  [[nodiscard]] group_environment at() const {
    return {now, now, [this](std::string_view) { return &topic; }};
  }
  step_reply deliver(const outgoing_step& step) {
    group_effects ignored;
    if (step.to.topic == groups_topic) return state.groups.on(step.request, at(), ignored);
    if (step.to.index == 1 && step.request.step == failing) return {failure};
    return partitions[step.to.index].on(step.request, now, 0).reply;
  }
  void run(transaction_effects& out) {
    for (bool has_sent = true; std::exchange(has_sent, false);) {
      for (auto& [key, value] : state.has_changes() ? state.take_changes() : group_records{})
        stored[key] = value;
      for (const auto& one : state.transactions.take_steps(now)) {
        state.transactions.on_reply(one.ticket, deliver(one), at(), out);
        has_sent = true;
      }
    }
    std::erase_if(stored, [](const auto& one) { return one.second.empty(); });
    for (auto& one : out.replies) REQUIRE(answers.emplace(one.ticket, std::move(one.answer)).second);
  }
  // Returns nullopt while the request waits.
  std::optional<code> ask(const transaction_request& request, const std::string& id = "id") {
    transaction_effects out;
    state.transactions.on(++last, id, request, at(), out);
    run(out);
    return answers.contains(last) ? std::optional{answers.at(last).error} : std::nullopt;
  }
  void pass(std::int64_t time) {
    now += time;
    transaction_effects out;
    if (state.transactions.next_deadline() <= now) state.transactions.on_time(at(), out);
    run(out);
  }
  void fail_over(sequence used = {}) {
    state = coordinator_state{1, {++last}};
    REQUIRE(state.restore(stored, used, false, at()).has_value());
    pass(0);
  }
  void init(producer_identity known = {}) {
    REQUIRE(ask(transaction_init{{known}, timeout}) == code::none);
    from.producer = answers.at(last).producer;
    from.owner = transaction_owner("id", from.producer.id);
  }
  std::optional<code> add() {
    return ask(transaction_add{from, {{"t", {}, 0}, {"t", {}, 1}, {std::string{groups_topic}}}});
  }
  std::optional<code> end(bool commits) { return ask(transaction_end{from, commits}); }
  partition_offset ask_group(group_request request) {
    group_effects out;
    state.groups.on(1, "g", std::move(request), at(), out);
    pass(0);
    return out.replies.at(0).answer.group.offsets.at(0).partitions.at(0);
  }
  // Returns one letter for each partition: open, committed or aborted.
  [[nodiscard]] std::string outcomes() const {
    std::string out;
    for (const auto& [index, one] : partitions) out += one.open ? 'o' : one.was_committed ? 'c' : 'a';
    return out;
  }

  coordinator_state state{1, {.timeout_max = timeout, .size_max = 8000}};
  topic_definition topic{.partition_count = 2};
  std::map<std::int32_t, participant_entry> partitions;
  std::optional<transaction_step> failing;  // Partition 1 replies to this step with `failure`.
  step_result failure = step_result::wait;
  std::int64_t now = 1'000'000;
  group_ticket last = 0;
  group_records stored;
  std::map<group_ticket, transaction_answer> answers;
  transaction_sender from;
};

TEST_CASE_METHOD(rig, "a new leader completes a commit before it opens the next transaction", "[kafka]") {
  add();
  failing = transaction_step::commit;
  CHECK(end(true) == code::none);
  fail_over();
  CHECK(end(true) == code::none);
  CHECK(ask(transaction_abort{}) == code::invalid_txn_state);
  CHECK(!add());
  pass(transaction_limits::request_wait_max);
  CHECK(answers.at(last).error == code::concurrent_transactions);
  CHECK(outcomes() == "co");
  failing.reset();
  pass(transaction_limits::retry_delay_max);
  CHECK(outcomes() == "cc");
  CHECK(add() == code::none);
  CHECK(outcomes() == "oo");
}

TEST_CASE_METHOD(rig, "a commit that has not passed its check can still be aborted", "[kafka]") {
  add();
  failing = transaction_step::check;
  REQUIRE(!end(true));
  const auto ticket = last;
  SECTION("by its timeout") { pass(timeout); }
  SECTION("by a new producer") { init(); }
  SECTION("by an operator") { CHECK(ask(transaction_abort{}) == code::none); }
  SECTION("by a loss of records") {
    failure = step_result::lost;
    pass(transaction_limits::retry_delay_max);
  }
  CHECK(answers.at(ticket).error == code::producer_fenced);
  CHECK(outcomes() == "aa");
  CHECK(partitions[0].admit(0, from.owner) == code::invalid_producer_epoch);
  CHECK(state.transactions.on_inquiry({transaction_step::inquire, from.producer, 1}, at()).result ==
        step_result::aborted);
}

TEST_CASE_METHOD(rig, "EndTxn on another connection counts only when it is repeated", "[kafka]") {
  add();
  end(true);
  add();
  ++from.connection;
  CHECK(end(true) == code::concurrent_transactions);
  CHECK(outcomes() == "oo");
  CHECK(end(true) == code::none);
}

TEST_CASE_METHOD(rig, "a coordinator that has lost records learns the outcome from the participants",
                 "[kafka]") {
  add();
  const auto backup = stored;
  std::string expected = "aa";
  SECTION("nothing was decided") {}
  SECTION("one has committed") {
    failing = transaction_step::commit;
    end(true);
    failing.reset();
    expected = "cc";
  }
  stored = backup;
  now += timeout;
  fail_over({stream_gap_min});
  CHECK(outcomes() == expected);
  CHECK(add() == code::producer_fenced);
  const auto old = from.producer;
  init();
  CHECK(from.producer.id != old.id);
  fail_over({stream_gap_min});
  CHECK(add() == code::none);
}

TEST_CASE_METHOD(rig, "an operator cannot abort a transaction whose commit may have been lost", "[kafka]") {
  add();
  const auto backup = stored;
  const auto undecided = partitions[0];
  end(true);
  auto refusal = code::invalid_txn_state;
  SECTION("a participant has reported the commit") {}
  SECTION("only the silent participant has committed") {
    partitions[0] = undecided;
    refusal = code::concurrent_transactions;
  }
  stored = backup;
  failing = transaction_step::check;
  fail_over({stream_gap_min});
  CHECK(ask(transaction_abort{}) == refusal);
  failing.reset();
  pass(transaction_limits::retry_delay_max);
  CHECK(outcomes() == "cc");
}

TEST_CASE("a silent participant delays only its own steps", "[kafka]") {
  constexpr std::int64_t limit = transaction_limits::steps_in_flight_max;
  step_queue steps{0};
  for (std::int64_t id = 0; id <= limit; ++id) steps.push({"silent"}, {.producer = {id}}, 0);
  const auto sent = steps.take_due(0);
  REQUIRE(std::ssize(sent) == limit);
  steps.push({"silent"}, {transaction_step::abort, {limit}}, 0);
  steps.push({"healthy"}, {}, 0);
  CHECK(steps.take_due(0).at(0).to.topic == "healthy");
  CHECK(steps.next_deadline() == INT64_MAX);
  for (const auto& one : sent) REQUIRE(steps.on_reply(one.ticket, step_result::done, 0).has_value());
  const auto rest = steps.take_due(0);
  REQUIRE(rest.size() == 1);
  CHECK(rest[0].request.step == transaction_step::abort);
}

TEST_CASE_METHOD(rig, "a producer gets a new id after its last epoch", "[kafka]") {
  auto record = read_transactional_id(stored.begin()->second).value();
  record.producer.epoch = from.producer.epoch = INT16_MAX - 1;
  stored.begin()->second = transaction_record_value(record);
  fail_over();
  add();
  init(record.producer);
  const auto next = from.producer;
  CHECK(next.id != record.producer.id);
  CHECK(outcomes() == "aa");
  init(record.producer);
  CHECK(from.producer == next);
}

TEST_CASE_METHOD(rig, "the offsets of a transaction wait for its commit, also through a failover",
                 "[kafka]") {
  const group_read_offsets stable{.requires_stable = true};
  for (const bool commits : {true, false}) {
    add();
    ask_group(group_commit{.offsets = {{"t", {{0, commits ? 5 : 6}}}}, .transaction = from});
    if (!commits) fail_over();
    CHECK(ask_group(stable).error == code::unstable_offset_commit);
    end(commits);
    REQUIRE(end(commits) == code::none);
    CHECK(ask_group(stable).offset == 5);
  }
}

TEST_CASE_METHOD(rig, "a full coordinator refuses new transactional ids until others are idle", "[kafka]") {
  const transaction_init request{{}, timeout};
  for (int i = 0; i < 20; ++i) ask(request, std::to_string(i));
  CHECK(ask(request, "new") == code::policy_violation);
  pass(timeout);
  CHECK(ask(request, "new") == code::none);
  pass(transaction_limits::idle_id_retention);
  CHECK(stored.empty());
  CHECK(state.size() == 0);
  CHECK(add() == code::invalid_producer_id_mapping);
}

TEST_CASE("a step survives its encoding, and a truncated one is refused", "[kafka]") {
  const step_request step{transaction_step::commit, {1, 2}, 3, 4, 5, 6, 7, 9};
  const auto bytes = encode_transaction_message({"/", "t-0", {8}, step});
  CHECK(std::get<step_request>(decode_transaction_message(bytes).value().request) == step);
  for (std::size_t size = 0; size < bytes.size(); ++size)
    CHECK(!decode_transaction_message(bytes.substr(0, size)));
}

}  // namespace posthorn::kafka::transaction_table_test
