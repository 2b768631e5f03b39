#include "cluster/links/lane.hpp"
#include "cluster/queues/call_translation.hpp"
#include "cluster/queues/outbox_cache.hpp"
#include "cluster/queues/traffic.hpp"
#include "cluster/queues/unconfirmed_publishes.hpp"
#include "mailbox/message/addressed_message.hpp"

#include <catch2/catch_get_random_seed.hpp>
#include <catch2/catch_test_macros.hpp>

#include <algorithm>
#include <random>
#include <set>

namespace posthorn::cluster {
namespace {

envelope_ptr a_dead_letter() {
  const std::string_view properties{"\x10\x00\x02", 3}, body{"body"};
  return make_envelope("x", "key", std::as_bytes(std::span{properties}), true, std::as_bytes(std::span{body}),
                       {true, true, 4});
}

traffic one_of_each_item() {
  const auto message = a_dead_letter();
  const mailbox_address to{{7}, "/", std::string{"q\0\xff", 3}};
  const delivery given{{1}, {2}, message, true, 3, 4};
  const auto reading = std::make_shared<const stream_reading>(
      stream_reading{{stream_start::from::offset, 9}, {{"a", "b"}, true}});
  traffic out{42,
              {client_gone{{1}}, limit_answered{{2}, 3}, direct_reply{"address", message},
               parcel{to, 5, {{{6}, "kind/1", message}}}, receipt{{7}, {}, 8, {{{1}, {2}}}}}};
  for (const auto& call : std::vector<call_message>{
           publish_batch{{}, {}, {{message, {1}, 2}}}, publish_batch{{}, {}, {{message, {1}, 2}}},
           arrived{{}, {{message, {}, 0}}}, answer_held{{{{1}, outcome::released, {{{2}, {3}}}}}, {{{1}, 4}}},
           consume{{}, {}, 1, {{2}, 3, true, 4, -5, 6, std::chrono::milliseconds{7}}, true, reading},
           cancel_consumer{{}, 1, {2}}, fetch_message{{}, {}, 1, {2}, true}, release_holders{{{1}, {2}}},
           purge_queue{{}, 1}, await_erased{{}, 1}, inspect_queue{{}, 1}, delete_queue{{}, 1, true, false},
           share_limit{{}, 1, nullptr, {{2}}}}) {
    out.items.emplace_back(queue_call{to, call, {1}, {2}, 3, "who", "why"});
  }
  for (const auto& news : std::vector<decltype(client_news::what)>{
           deliver{{given}}, settled{{{{1}, 2, 3, true}}}, consumer_cancelled{{1}, true}, reply{1, done{}},
           reply{1, refusal{refusal::kind::not_allowed, "no"}}, reply{1, queue_counts{2, 3}},
           reply{1, messages_removed{2}}, reply{1, fetched{given, 2}}, reply{1, fetched{}}}) {
    out.items.emplace_back(client_news{{1}, news});
  }
  const queue_call as{{}, consume{{}, {}, 0, {.id = {2}, .is_answered_by_proxy = true}}};
  out.lead = {{1},
              2,
              3,
              lead_step::claim,
              4,
              holder_set{5, 6, {{{7}, 8}}},
              {{to, {{as, true, 9, {{{1}, {2}}}}}, {{{}, outcome::rejected, {{{3}, {4}}}}}}}};
  out.items.emplace_back(queue_call{to, publish_batch{{}, {}, {}, {{}, 1, 2}}});
  out.items.emplace_back(queue_call{to, await_erased{{}, 1, true}});
  out.items.emplace_back(client_news{{}, reply{1, done{}, 2}, 3});
  out.items.emplace_back(client_news{{}, consumer_cancelled{{1}, false, true, true}});
  const auto change = std::make_shared<const modification>(modification{"annotations", 5});
  out.items.emplace_back(
      queue_call{to, answer_held{{{{1}, outcome::unsent, {{{2}, {3}}}, change}}, {}, {{{1}, 2, {3, true}}}}});
  out.items.emplace_back(
      queue_call{to, consume{.consumer = {.sent_count = 1, .sent_max = 2}, .report = {3, true}}});
  out.items.emplace_back(client_news{{}, deliver{{}, nullptr, {{{1}, 2, 3, true}}}});
  out.items.emplace_back(client_news{{}, settled{{{{1}, 2, 3, true, true}}, "q"}});
  return out;
}

}  // namespace

TEST_CASE("the cache of an outbox never skips a message, and keeps its limits", "[outbox_cache]") {
  const auto node_size = std::make_shared<std::atomic<std::size_t>>(0);
  const auto message = a_dead_letter();
  {
    outbox_cache cache{node_size};
    for (const std::uint64_t at : {4U, 1U, 2U}) cache.add({{at}, message});
    sequence_set waiting{sequence_range{{1}, {4}}};
    CHECK(cache.oldest(waiting, 10).empty());
    CHECK(cache.oldest(waiting, 2).size() == 2);
    waiting.remove(sequence_range{{2}, {3}});
    cache.remove({{2}, {3}});
    const auto both = cache.oldest(waiting, 10);
    REQUIRE(both.size() == 2);
    CHECK(both.back().at == sequence{4});

    *node_size += outbox_cache::node_size_max;
    cache.add({{5}, message});
    CHECK(cache.count() == 2);
    *node_size -= outbox_cache::node_size_max;
    for (std::uint64_t at = 6; at < 2 * load_request::count_most; ++at) cache.add({{at}, message});
    CHECK(cache.count() == load_request::count_most);
  }
  CHECK(node_size->load() == 0);
}

TEST_CASE("traffic is read as it was written, and a message for several queues travels once", "[cluster]") {
  const auto written = frame_of(one_of_each_item());
  CHECK(written.envelopes.size() == 1);
  const auto read = traffic_in(written);
  REQUIRE(read.has_value());
  CHECK(read->items.size() == one_of_each_item().items.size());
  const auto again = frame_of(*read);
  CHECK((again.head.asBytes() == written.head.asBytes()));
}

TEST_CASE("a delivery's expiry reaches another node in that node's time", "[cluster]") {
  news_message sent =
      deliver{{{.message = a_dead_letter(), .expires_at = 1000}, {.message = a_dead_letter()}}};
  shift_expiries(sent, 50);
  auto read = traffic_in(frame_of({1, {client_news{{}, sent}}})).value();
  auto& received = std::get<client_news>(read.items.at(0)).what;
  shift_expiries(received, -20);
  CHECK(std::get<deliver>(received).deliveries.at(0).expires_at == 1030);
  CHECK(std::get<deliver>(received).deliveries.at(1).expires_at == 0);
}

TEST_CASE("the end of a browser stays distinct from other cancels", "[cluster]") {
  for (const bool is_end : {false, true}) {
    const auto read =
        traffic_in(frame_of({1, {client_news{{}, consumer_cancelled{.is_browse_end = is_end}}}})).value();
    CHECK(std::get<consumer_cancelled>(std::get<client_news>(read.items.at(0)).what).is_browse_end == is_end);
  }
}

TEST_CASE("a link keeps the native metadata of a message whose body travels separately", "[cluster]") {
  const std::vector<std::byte> body(100'000), native(5, std::byte{7});
  const auto message = make_envelope("x", "k", {}, true, body, {}, {message_origin::mqtt, native, true});
  const linking::addressed_frame sent{1, frame_of({1, {direct_reply{"to", message}}})};
  linking::frame_reader reader;
  for (linking::frame_writer writer; !writer.is_at_end(sent);) {
    auto piece = writer.next(sent, 4096);
    REQUIRE(reader.read(piece).has_value());
  }
  CHECK(std::ranges::equal(reader.take().content.envelopes.at(0)->bytes(), message->bytes()));
}

TEST_CASE("damaged traffic is refused or read, and never names an envelope that is not there", "[cluster]") {
  auto damaged = frame_of(one_of_each_item());
  std::size_t refused_count = 0;
  for (auto& octet : damaged.head.asBytes()) {
    octet ^= 0x81U;
    if (const auto read = traffic_in(damaged)) {
      for (const auto& one : frame_of(*read).envelopes) REQUIRE(one == damaged.envelopes.front());
    } else {
      ++refused_count;
    }
    octet ^= 0x81U;
  }
  CHECK(refused_count > 100);
  damaged.envelopes.clear();
  CHECK_FALSE(traffic_in(damaged).has_value());
}

TEST_CASE("each publish that is not settled is refused once for each of its queues", "[cluster]") {
  std::mt19937 random{Catch::getSeed()};
  for (int round = 0; round < 200; ++round) {
    unconfirmed_publishes tried;
    std::multiset<std::pair<std::uint64_t, std::uint64_t>> left, told;
    for (int queue = 0; queue < 3; ++queue) {
      std::vector<arrival> batch;
      for (std::uint64_t n = 0; n < 20; ++n) {
        if (random() % 4 != 0) batch.push_back({nullptr, {1 + n / 10}, 1 + n % 10});
      }
      tried.add(batch);
      for (const auto& one : batch) {
        if (random() % 3 == 0) {
          tried.settle({one.from, one.number, one.number});
        } else {
          left.emplace(one.from.value, one.number);
        }
      }
    }
    for (const auto& some : tried.refuse_all()) {
      REQUIRE(some.rejected);
      for (auto n = some.first; n <= some.last; ++n) told.emplace(some.by.value, n);
    }
    REQUIRE(told == left);
    REQUIRE(tried.refuse_all().empty());
  }
}

TEST_CASE("a message leaves the outbox of a kind as it came, with the name of its actor", "[cluster]") {
  const auto message = a_dead_letter();
  const std::string name(255, 'n');
  const auto back = take_address(*with_address(name, *message));
  REQUIRE(back.has_value());
  CHECK(back->to == name);
  CHECK(std::ranges::equal(back->message->bytes(), message->bytes()));
  CHECK_FALSE(take_address(*message).has_value());
}

}  // namespace posthorn::cluster
