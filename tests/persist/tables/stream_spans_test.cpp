#include "persist/tables/stream_spans.hpp"

#include "tests/persist/replica_bench.hpp"
#include "tests/persist/stored_stream.hpp"

#include <tuple>

namespace stream_spans_test {

using namespace posthorn;

namespace {

constexpr mailbox_id stream{1};
constexpr std::size_t body_size = 50'000;

// About 20 MiB, with a message that comes late, a hole, and erasures at the start and in the middle.
std::vector<journal_batch> history() {
  return {stream_appends(1, 99, body_size),
          stream_appends(101, 110, body_size),
          stream_appends(100, 100, body_size),
          stream_appends(111, 300, body_size),
          stream_appends(310, 460, body_size),
          erasure_of(1, 30),
          erasure_of(150, 150)};
}

recovered_mailbox empty_stream() { return {.segments = std::make_shared<stream_segments>()}; }

auto totals_of(const recovered_mailbox& found) {
  const auto& all = *found.segments;
  return std::tuple{found.count, found.first,       found.last,     all.count(),
                    all.size(),  all[0].first_time, all.last_time()};
}

auto totals_by_messages(const store& in) {
  auto out = empty_stream();
  const auto all = in.load(stream, {{{0}, sequence_end}, SIZE_MAX, SIZE_MAX}).value();
  for (const auto& one : all) out.count_message(one.at, *one.message, one.expires_at);
  return totals_of(out);
}

result<recovered_mailbox> start_lazily(const scratch_directory& directory) {
  const auto s = store::open({.directory = directory.path(),
                              .map_size = small_map,
                              .sync = false,
                              .log_size = 0,
                              .read_at_start_max = 0})
                     .value();
  unread_mailbox what{stream, recover(*s).mailboxes.at(stream), s->last_stored(stream).value()};
  while (!what.is_read) {
    if (const auto read = s->read_on(what); !read) return read.error();
  }
  REQUIRE(s->add_stream_spans(stream, what.missing_spans));
  return what.found;
}

}  // namespace

TEST_CASE("a start counts a large stream without reading its messages", "[persist]") {
  const scratch_directory directory;
  auto s = open_store(directory);
  recover(*s);
  define_stream(*s, stream);
  for (const auto& batch : history()) REQUIRE(write(*s, stream, batch));
  const auto expected = totals_by_messages(*s);
  s.reset();
  SECTION("with the spans of its commits") { CHECK(verify(directory.path()).value().clean()); }
  SECTION("after the first start on an older format") {
    drop_table(directory, "stream_spans");
    CHECK(totals_of(start_lazily(directory).value()) == expected);
  }
  SECTION("with a damaged span") {
    tamper(directory, "stream_spans", as_text(message_key{stream, {460}}), "no record");
    CHECK_FALSE(verify(directory.path()).value().clean());
  }
  tamper(directory, "messages", as_text(message_key{stream, {250}}), "no record");
  CHECK(totals_of(start_lazily(directory).value()) == expected);
  drop_table(directory, "stream_spans");
  CHECK_FALSE(start_lazily(directory));
}

TEST_CASE("a new leader counts a large stream by its spans and its unwritten changes", "[persist]") {
  replica_bench b;
  define_stream(*b.s, stream);
  for (const auto& batch : history()) {
    b.carry_out(change_of(stream, batch));
    b.flush();
  }
  SECTION("after a replay") {
    b.carry_out(change_of(stream, stream_appends(400, 470, body_size)));
    b.flush();
  }
  SECTION("on an older format") {
    b.s.reset();
    drop_table(b.directory, "stream_spans");
    b.crash();
  }
  b.carry_out(change_of(stream, erasure_of(1, 50)));
  b.carry_out(change_of(stream, stream_appends(305, 306, 10)));
  b.carry_out(change_of(stream, stream_appends(480, 490, 10)));
  const auto found = b.reads().survey(stream, sequence_end, empty_stream()).value();
  CHECK(totals_of(found) == totals_by_messages(*b.s));
  // Only messages that are counted one by one add to this size.
  CHECK(found.size < found.segments->size() / 4);
  CHECK(b.reads().survey(stream, {455}, empty_stream()).value().last == sequence{455});
  b.carry_out(change_of({}, {}, {}, {stream}));
  CHECK(b.reads().survey(stream, sequence_end, empty_stream()).value().count == 0);
  b.flush();
  CHECK(b.verified().clean());
}

TEST_CASE("verify reports a span whose message is missing, and a deleted stream leaves no span",
          "[persist]") {
  replica_bench b;
  define_stream(*b.s, stream);
  REQUIRE(write(*b.s, stream, stream_appends(1, 5, 10)));
  b.s.reset();
  tamper(b.directory, "messages", as_text(message_key{stream, {3}}), std::nullopt);
  CHECK_FALSE(b.verified().clean());
  b.crash();
  REQUIRE(write(*b.s, std::vector<topology_change>{queue_removed{a_queue(stream, "log1").queue}}));
  CHECK(b.verified().clean());
}

}  // namespace stream_spans_test
