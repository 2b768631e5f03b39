#include "base/random.hpp"
#include "cluster/links/handshake_message.hpp"
#include "cluster/links/session.hpp"
#include "cluster/links/warning_limiter.hpp"

#include <catch2/catch_get_random_seed.hpp>
#include <catch2/catch_test_macros.hpp>

#include <algorithm>
#include <cstring>
#include <list>

namespace posthorn::cluster::linking {
namespace {

using octet_list = std::vector<std::byte>;

// The seed decides all of the frame, so that the receiver can make it again to compare.
addressed_frame frame_of_seed(std::uint64_t seed) {
  addressed_frame out{static_cast<std::uint8_t>(next_random(seed)),
                      {kj::heapArray<capnp::word>(next_random(seed) % 4)}};
  for (auto& octet : out.content.head.asBytes()) octet = static_cast<kj::byte>(next_random(seed));
  for (auto count = next_random(seed) % 3; count != 0; --count) {
    std::string body(next_random(seed) % 30 == 0 ? 33001 : next_random(seed) % 50, 'x');
    for (std::size_t at = 0; at < body.size(); at += 37) body[at] = static_cast<char>(next_random(seed));
    const auto octets = std::as_bytes(std::span{body});
    out.content.envelopes.push_back(
        make_envelope("exchange", "key", octets.first(octets.size() % 7), true, octets, {true, true, 3}));
  }
  return out;
}

std::string flattened(const addressed_frame& one) {
  auto out = static_cast<char>(one.channel) + text_of(one.content.head.asBytes());
  for (const auto& carried : one.content.envelopes)
    out.append(reinterpret_cast<const char*>(carried->bytes().data()), carried->bytes().size());
  return out;
}

octet_list piece_of(lane& from, std::size_t size = 16384, std::int64_t now = 1) {
  octet_list out(size);
  out.resize(from.write(out, std::chrono::microseconds{now}));
  return out;
}

struct lane_pair {
  lane one, other;
  std::vector<addressed_frame> arrived;

  lane_pair() {
    one.connect();
    other.connect();
    carry(one, other);
    carry(other, one);
  }
  void carry(lane& from, lane& to) {
    while (from.wants_to_write())
      REQUIRE(to.read(piece_of(from), std::chrono::microseconds{1}, arrived).has_value());
  }
};

// Two nodes, of which the first chooses, and connections whose handshakes overtake each other and which either end may lose
// without the other knowing.
class session_model {
public:
  enum class defect : std::uint8_t { none, reads_old_connection };
  session_model(std::uint64_t seed, defect planted) : seed_{seed}, defect_{planted} {}

  // Returns what went wrong, or nothing.
  std::string run() {
    for (int step = 0; step < 1500 && fault_.empty(); ++step) {
      disturb(draw(2), draw(lane_count));
      advance();
    }
    for (int step = 0; step < 20000 && fault_.empty(); ++step) {
      if (is_settled()) return {};
      mend();
      advance();
    }
    return fault_.empty() ? "frames are missing in the end" : fault_;
  }
  std::uint64_t delivered = 0;

private:
  struct line {
    std::size_t index = 0;
    offer offered{};
    std::optional<choice> chosen{};
    int stage = 0;
    std::array<bool, 2> is_used{};
    std::array<std::string, 2> towards{};
  };
  struct side {
    session shared;
    std::array<std::uint64_t, lane_count> sent{}, received{};

    [[nodiscard]] addressed_frame frame_at(std::uint64_t count) const {
      return frame_of_seed(shared.offer_for(0).session << 32U | count);
    }
  };

  std::size_t draw(std::size_t count) { return next_random(seed_) % count; }
  void dial(std::size_t index) { lines_.push_back({index, sides_[1].shared.offer_for(index)}); }
  void cut(std::size_t who, std::size_t index) {
    for (auto& one : lines_) one.is_used[who] = one.is_used[who] && one.index != index;
    sides_[who].shared.cut(index);
  }
  void end(std::size_t who) {
    cut(who, small_lane);
    cut(who, bulk_lane);
    sides_[who].shared.end();
    sides_[who].sent = sides_[who].received = {};
  }
  void follow(std::size_t who, line& by) {
    auto& shared = sides_[who].shared;
    if (!by.chosen || shared.is_outdated(by.index, *by.chosen)) return;
    if (shared.begins_anew(*by.chosen)) end(who);
    if (defect_ != defect::reads_old_connection) cut(who, by.index);
    shared.follow(by.index, *by.chosen);
    by.is_used[who] = true;
  }

  void disturb(std::size_t who, std::size_t index) {
    auto& at = sides_[who];
    if (draw(5) == 0 && at.shared.is_open()) at.shared.lane_at(index).push(at.frame_at(at.sent[index]++));
    if (draw(6) == 0) dial(index);
    if (draw(40) == 0) cut(who, index);
    if (draw(500) == 0) end(who);
  }

  // Heartbeats find the connections that only one end uses, and dialers replace them.
  void mend() {
    for (auto& one : lines_) {
      if (one.stage == 2 && one.is_used[0] != one.is_used[1]) cut(one.is_used[0] ? 0 : 1, one.index);
    }
    for (const auto index : {small_lane, bulk_lane}) {
      for (auto& at : sides_) at.shared.lane_at(index).beat();
      if (std::none_of(lines_.begin(), lines_.end(), [&](const line& one) { return one.index == index; }))
        dial(index);
    }
  }

  void advance() {
    lines_.remove_if([](const line& one) { return one.stage == 2 && !one.is_used[0] && !one.is_used[1]; });
    if (lines_.empty()) return;
    auto& one = *std::next(lines_.begin(), static_cast<std::ptrdiff_t>(draw(lines_.size())));
    if (one.stage == 0) one.chosen = sides_[0].shared.choose(one.index, one.offered);
    if (one.stage < 2) follow(static_cast<std::size_t>(one.stage++), one);
    if (const auto who = draw(2); one.is_used[who]) transfer(who, one);
  }

  void transfer(std::size_t who, line& by) {
    auto& at = sides_[who];
    auto& frames = at.shared.lane_at(by.index);
    if (frames.wants_to_write()) {
      const auto piece = piece_of(frames, lane::piece_size_min + draw(draw(2) == 0 ? 100 : 16000));
      by.towards[1 - who].append(reinterpret_cast<const char*>(piece.data()), piece.size());
    }
    auto& waiting = by.towards[who];
    const auto size = draw(2) == 0 ? waiting.size() : draw(waiting.size() + 1);
    std::vector<addressed_frame> arrived;
    if (const auto read = frames.read(std::as_bytes(std::span{waiting}).first(size), {}, arrived); !read)
      fault_ = read.error().text;
    waiting.erase(0, size);
    delivered += arrived.size();
    for (const auto& one : arrived) {
      if (flattened(one) != flattened(at.frame_at(at.received[by.index]++)))
        fault_ = "another frame came than the next";
    }
  }

  bool is_settled() const {
    const auto is_empty = [](const side& at) {
      return at.shared.is_open() &&
             at.shared.lane_at(0).size_unacknowledged() + at.shared.lane_at(1).size_unacknowledged() == 0;
    };
    return sides_[0].sent == sides_[1].received && sides_[1].sent == sides_[0].received &&
           is_empty(sides_[0]) && is_empty(sides_[1]);
  }

  std::uint64_t seed_;
  defect defect_;
  std::array<side, 2> sides_;
  std::list<line> lines_;
  std::string fault_;
};

}  // namespace

TEST_CASE("frames arrive once and in order, wherever connections are cut and handshakes cross", "[links]") {
  std::uint64_t delivered = 0;
  for (std::uint64_t round = 0; round < 100; ++round) {
    const auto seed = Catch::getSeed() + round;
    CAPTURE(seed);
    session_model model{seed, session_model::defect::none};
    REQUIRE(model.run() == "");
    delivered += model.delivered;
  }
  CHECK(delivered > 10000);
}

TEST_CASE("the model of sessions finds a node that reads on from an old connection", "[links]") {
  CHECK(session_model{1, session_model::defect::reads_old_connection}.run() != "");
}

TEST_CASE("a full window has room again without a heartbeat, and a few frames ask for no answer", "[links]") {
  lane_pair both;
  const auto carried = make_envelope("", "", {}, false, octet_list(20000));
  both.one.push({1, {{}, {carried}}});
  both.carry(both.one, both.other);
  CHECK(both.arrived.size() == 1);
  CHECK_FALSE(both.other.wants_to_write());
  while (both.one.has_room()) both.one.push({1, {{}, {carried}}});
  CHECK(both.one.size_unacknowledged() < lane::window_size + 21000);
  both.carry(both.one, both.other);
  CHECK_FALSE(both.one.has_room());
  both.carry(both.other, both.one);
  CHECK(both.one.has_room());
  CHECK(both.one.size_unacknowledged() == 0);
}

TEST_CASE("a round trip leaves out how long the other side waited with its answer", "[links]") {
  lane_pair both;
  REQUIRE(both.other.read(piece_of(both.one, 64, 1000), std::chrono::microseconds{70000}, both.arrived)
              .has_value());
  REQUIRE(both.one.read(piece_of(both.other, 64, 75000), std::chrono::microseconds{6300}, both.arrived)
              .has_value());
  CHECK(both.one.round_trip().count() == 300);
}

TEST_CASE("damaged pieces and greetings are errors, never crashes", "[links]") {
  std::uint64_t seed = Catch::getSeed();
  int pieces_refused = 0, greetings_refused = 0;
  for (int round = 0; round < 1000; ++round) {
    lane_pair both;
    both.one.push(frame_of_seed(next_random(seed)));
    auto piece = piece_of(both.one);
    piece[next_random(seed) % piece.size()] ^= std::byte{0x80};
    if (!both.other.read(piece, {}, both.arrived)) ++pieces_refused;
    auto said = encode(hello{{"mq1", "mq1:1"}});
    said[next_random(seed) % said.size()] = static_cast<char>(next_random(seed));
    if (!take_greeting(said)) ++greetings_refused;
  }
  CHECK(pieces_refused > 100);
  CHECK(greetings_refused > 100);
}

TEST_CASE("nodes need one version in common, and both say which has to be upgraded", "[links]") {
  const hello old{{"old", "a:1", store_id{1}}, 1, small_lane, 1, 1};
  hello young{{"young", "b:1", store_id{2}}, 2, small_lane, 1, 3};
  CHECK(check_match(old, young).has_value());
  young.version_min = 2;
  auto said = encode(young);
  CHECK(check_match(old, std::get<hello>(take_greeting(said).value().value())).error().text ==
        "'young' at b:1 speaks versions 2 to 3 of the protocol between nodes, and this node version 1: "
        "upgrade this node");
  CHECK(check_match(young, old).error().text.ends_with("upgrade that node"));
}

TEST_CASE("a complaint is logged once an hour, and only so many of them", "[links]") {
  std::size_t count = 0;
  warning_limiter said{[&count](severity, const std::string&) { ++count; }};
  for (int minute = 0; minute < 90; ++minute) said.add("the same", std::chrono::minutes{minute});
  CHECK(count == 2);
  for (int one = 0; one < 1000; ++one) said.add(std::to_string(one), std::chrono::minutes{90});
  CHECK(count == 1 + warning_limiter::count_max);
}

}  // namespace posthorn::cluster::linking
