#include "cluster/calls/member_calls.hpp"

#include <catch2/catch_test_macros.hpp>

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace posthorn::cluster {
namespace {

// A node with a link to one other node. The test moves its frames and its time.
struct calling_node final : links {
  using ms = std::chrono::milliseconds;

  explicit calling_node(std::uint64_t own_number, std::uint64_t incarnation = 1)
      : number{own_number},
        calls{{.network = *this,
               .incarnation = incarnation,
               .known_index = [this] { return index; },
               .followed_index = [this] { return index; },
               .self = [this] { return number; },
               .leader_of = [this](group_id) { return leader; },
               .is_in_backup = [this] { return is_in_backup; },
               .stamp = [this] { return std::to_string(number.value); },
               .hear = [this](std::string_view stamp) { heard += stamp; }}} {
    calls.serve(call_service::kafka,
                [this](journal_key, const call_payload& request, leader_calls::responder then) {
                  requests[request.bytes] = std::move(then);
                });
  }
  ~calling_node() override { calls.stop(); }

  void post(std::function<void()> work) override { after(ms{0}, std::move(work)); }
  void after(ms delay, std::function<void()> work) override { timers.emplace(time + delay, std::move(work)); }
  [[nodiscard]] ms now() const override { return time; }
  void listen_to_peers(peer_listener) override {}
  void dial(std::vector<std::string>) override {}
  void send_to_peer(store_id, frame) override {}
  void set_members(cluster_id, std::vector<numbered_store>) override {}
  void listen(topic, listener given) override { events = std::move(given); }
  void serve() override {}
  [[nodiscard]] bool is_up(node_number) const override { return is_connected; }
  void send(node_number, topic, frame what) override { sent.push_back(std::move(what)); }
  [[nodiscard]] bool has_room(node_number, topic) const override { return !is_full; }
  void drop(node_number, const std::string&) override { is_connected = false; }
  [[nodiscard]] std::vector<link_figures> figures() const override { return {}; }

  void call(leader_calls::in_backup rule = leader_calls::in_backup::fails) {
    const auto note = [this](const result<call_payload>& reply) {
      outcome += reply ? reply->bytes : std::string{to_string(reply.error().code)};
    };
    calls.call({group_id{7}, {}}, call_service::kafka, {"ping"}, rule, note, ms{10'000});
  }
  void reply() { requests.at("ping")(call_payload{"pong"}); }
  void pass(ms duration) {
    const auto end = time + duration;
    while (!timers.empty() && timers.begin()->first <= end) {
      const auto due = timers.extract(timers.begin());
      time = due.key();
      due.mapped()();
    }
    time = end;
  }
  void flush(const calling_node& to) {
    pass(ms{0});
    for (auto& one : std::exchange(sent, {})) to.events.on_frame(number, std::move(one));
  }

  node_number number;
  std::optional<node_number> leader = node_number{2};
  std::uint64_t index = 1;
  bool is_in_backup = false, is_connected = true, is_full = false;
  std::string outcome, heard;
  ms time{0};
  std::multimap<ms, std::function<void()>> timers;
  std::vector<frame> sent;
  listener events;
  std::map<std::string, leader_calls::responder> requests;
  member_calls calls;
};

TEST_CASE("a call to a leader gets one reply, and both sides hear a stamp") {
  calling_node caller{1}, leader{2};
  caller.call();
  caller.flush(leader);
  leader.reply();
  leader.reply();
  leader.flush(caller);
  caller.pass(std::chrono::seconds{20});
  CHECK(caller.outcome == "pong");
  CHECK(leader.heard == "1");
  CHECK(caller.heard == "2");
  CHECK(caller.timers.empty());
}

TEST_CASE("a call that has not left its node is refused, and is never sent") {
  calling_node caller{1};
  SECTION("without a leader") { caller.leader.reset(); }
  SECTION("if the leader is down") { caller.is_connected = false; }
  SECTION("if the link stays full") { caller.is_full = true; }
  caller.call();
  caller.pass(std::chrono::seconds{11});
  caller.is_full = false;
  caller.events.on_room({2});
  CHECK(caller.outcome == "refused");
  CHECK(caller.sent.empty());
}

TEST_CASE("a delivered call is never reported as refused") {
  calling_node caller{1}, leader{2};
  caller.call();
  caller.flush(leader);
  SECTION("after a timeout") { caller.pass(std::chrono::seconds{11}); }
  SECTION("after an election") { caller.leader = node_number{3}; }
  SECTION("if the leader goes down") { caller.events.on_down({2}); }
  SECTION("if the handler drops it") { leader.requests.clear(); }
  SECTION("if the handler fails") { leader.requests.at("ping")(refused("no")); }
  leader.flush(caller);
  caller.pass(member_calls::check_interval);
  CHECK(caller.outcome == "unreachable");
}

TEST_CASE("a call waits for the link, and for the caller's metadata") {
  calling_node caller{1}, leader{2};
  caller.index = 2;
  caller.is_full = true;
  caller.call();
  caller.flush(leader);
  caller.is_full = false;
  caller.events.on_room({2});
  caller.flush(leader);
  CHECK(leader.requests.empty());
  SECTION("which arrives") {
    leader.index = 2;
    leader.calls.release_early_requests();
    CHECK(leader.requests.size() == 1);
  }
  SECTION("but not for ever") {
    leader.pass(2 * member_calls::metadata_wait_max);
    leader.flush(caller);
    CHECK(caller.outcome == "refused");
  }
}

TEST_CASE("a backup stops the requests and replies of calls, also within a node") {
  calling_node caller{1}, leader{2};
  leader.call();
  leader.is_in_backup = true;
  leader.reply();
  CHECK(std::exchange(leader.outcome, {}) == "overloaded");
  leader.requests.clear();
  caller.call();
  caller.flush(leader);
  leader.flush(caller);
  CHECK(caller.outcome == "overloaded");
  CHECK(leader.requests.empty());
  leader.call(leader_calls::in_backup::goes_on);
  leader.reply();
  CHECK(leader.outcome == "pong");
}

TEST_CASE("a restarted node ignores the reply to a call of its earlier process") {
  calling_node earlier{1}, restarted{1, 2}, leader{2};
  earlier.call();
  earlier.flush(leader);
  restarted.call();
  leader.reply();
  leader.flush(restarted);
  CHECK(restarted.outcome.empty());
}

}  // namespace
}  // namespace posthorn::cluster
