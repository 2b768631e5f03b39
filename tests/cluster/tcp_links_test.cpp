#include "cluster/links/probe.hpp"
#include "cluster/links/tls_stream.hpp"
#include "tests/cluster/linked_nodes.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>

#include <ctime>
#include <iostream>

namespace posthorn::cluster::link_tests {
namespace {

using Catch::Matchers::ContainsSubstring;

envelope_ptr envelope_of_size(std::size_t size) {
  const std::string body(size, 'b');
  return make_envelope("", "plain text", {}, true, std::as_bytes(std::span{body}));
}

std::string answer_to(const linked_node& node, const std::string& said) {
  const int socket = connect_to(node.address());
  ::send(socket, said.data(), said.size(), MSG_NOSIGNAL);
  return read_to_end(socket);
}

}  // namespace

TEST_CASE("two nodes come to one session, whoever dials and by whatever name", "[links]") {
  const unsigned dialing = GENERATE(1U, 2U, 3U, 3U, 3U);
  linked_node one{{1}}, two{{2}};
  const auto named = [](const linked_node& node) { return "localhost" + node.address().substr(9); };
  const std::vector<std::string> all{one.address(), two.address(), named(one), named(two)};
  if ((dialing & 1U) != 0) one.dial(all);
  if ((dialing & 2U) != 0) two.dial(all);
  auto& dialer = dialing == 1 ? one : two;
  const std::map<std::string, std::string> found{{all[0], "1"}, {all[1], "2"}, {all[2], "1"}, {all[3], "2"}};
  CHECK(dialer.comes_to([&] { return dialer.dialed == found; }));
  for (auto* node : {&one, &two}) {
    CHECK(node->is_connected());
    CHECK(node->comes_to([&] { return node->events == "(+" && node->log.empty(); }));
  }
}

TEST_CASE("a member is up only while both nodes serve each other, and consensus talks all along", "[links]") {
  linked_node one{{1}}, two{{.store = 2, .serves = false}};
  one.dial({two.address()});
  REQUIRE(one.sees("("));
  one.run([&] {
    one.net->send({2}, topic::status, counted_frame(0));
    one.net->send_to_peer({2}, counted_frame(0));
  });
  CHECK(two.comes_to([&] { return two.from_peers == 1 && two.received.empty() && two.events == "("; }));
  two.run([&] { two.net->serve(); });
  REQUIRE((one.sees("(+") && two.sees("(+")));
  one.run([&] { one.net->set_members({7}, {{{1}, {1}}}); });
  REQUIRE((one.sees("(+-") && two.sees("(+-")));
  one.run([&] { one.net->send_to_peer({2}, counted_frame(0)); });
  CHECK(two.comes_to([&] { return two.from_peers == 2; }));
  one.run([&] { one.net->set_members({7}, {{{1}, {1}}, {{2}, {2}}}); });
  CHECK((one.sees("(+-)(+") && two.sees("(+-)(+")));
}

TEST_CASE("cut connections lose and double nothing, also within a frame, and show no plain text", "[links]") {
  linked_node one{{1}}, two{{2}};
  relay to_one{one.address()}, to_two{two.address()};
  to_one.cut_every = to_two.cut_every = 200000;
  const unsigned dialing = GENERATE(1U, 2U, 3U);
  if ((dialing & 1U) != 0) one.dial({to_two.address});
  if ((dialing & 2U) != 0) two.dial({to_one.address});
  const auto small = envelope_of_size(1000), large = envelope_of_size(1000000);
  for (auto* node : {&one, &two}) {
    REQUIRE(node->sees("(+"));
    node->run([&] {
      for (int count = 0; count < 2000; ++count)
        node->send(count % 2 == 0 ? topic::status : topic::queues, {small});
      node->send(topic::queues, {large});
    });
  }
  for (auto* node : {&one, &two}) {
    REQUIRE(node->comes_to([&] { return node->received == node->sent; }));
    CHECK(node->comes_to([&] { return node->events == "(+" && node->net->figures().at(0).reconnects > 10; }));
    CHECK(node->out_of_order == 0);
    CHECK(std::ranges::equal(node->last.envelopes.at(0)->bytes(), large->bytes()));
  }
  CHECK_FALSE((to_one.has_seen_plain_text || to_two.has_seen_plain_text));
}

TEST_CASE("a connection that is silent one way is made anew, and lasting silence ends the session",
          "[links]") {
  linked_node one{{.store = 1, .down_after = 1s}}, two{{.store = 2, .down_after = 1s}};
  relay between{two.address()};
  one.dial({between.address});
  for (const int socket : {3, 2, 1, 0}) {
    REQUIRE(one.is_connected());
    std::uint64_t before = 0;
    one.run([&] { before = one.net->figures().at(0).reconnects; });
    between.mute = socket;
    CHECK(one.comes_to([&] { return one.events == "(+" && one.net->figures().at(0).reconnects > before; }));
  }
  between.is_silent = true;
  one.run([&] { one.net->send({2}, topic::status, counted_frame(99)); });
  REQUIRE((one.sees("(+-)") && two.sees("(+-)")));
  CHECK(one.logs("silent for 1000 ms"));
  between.is_silent = false;
  REQUIRE(one.sees("(+-)(+"));
  one.run([&] { one.send(topic::status); });
  CHECK(two.comes_to([&] { return two.received[topic::status] == 1 && two.out_of_order == 0; }));
}

TEST_CASE("a refused connection is told, and the session outlives it", "[links]") {
  bool is_refused = false;
  linked_node one{{1}}, two{{2}};
  one.run([&] { one.net->listen(topic::groups, {.on_refused = [&](node_number) { is_refused = true; }}); });
  std::optional<relay> between{two.address()};
  one.dial({between->address});
  REQUIRE(one.is_connected());
  between.reset();
  CHECK(one.comes_to([&] { return is_refused; }));
  one.dial({two.address()});
  CHECK((one.is_connected() && one.sees("(+")));
}

TEST_CASE("nodes that stood still do not take each other for down", "[links]") {
  linked_node one{{.store = 1, .down_after = 1s}}, two{{.store = 2, .down_after = 1s}};
  one.dial({two.address()});
  REQUIRE((one.is_connected() && two.is_connected()));
  for (auto* node : {&one, &two}) node->net->post([] { std::this_thread::sleep_for(1200ms); });
  one.run([&] { one.net->after(100ms, [&] { one.send(topic::queues); }); });
  CHECK(two.comes_to([&] { return two.received[topic::queues] == 1 && two.events == "(+"; }));
}

TEST_CASE("a small frame overtakes bulk, whose sender hears when there is room again", "[links]") {
  bool had_room = true, has_heard = false;
  linked_node one{{1}}, two{{2}};
  relay between{two.address()};
  one.dial({between.address});
  REQUIRE(one.is_connected());
  std::uint64_t bulk_before = 9;
  two.run([&] {
    two.net->listen(topic::schema, {[&](node_number, frame) { bulk_before = two.received[topic::queues]; }});
  });
  const auto large = envelope_of_size(20000000);
  one.run([&] {
    one.on_room = [&] { has_heard = true; };
    one.send(topic::queues, {large}, 3000000);
    had_room = one.net->has_room({2}, topic::queues);
    one.send(topic::schema);
  });
  REQUIRE(one.comes_to([&] { return has_heard; }));
  two.net->stop();
  CHECK_FALSE(had_room);
  CHECK(bulk_before == 0);
  CHECK(two.last.head.size() == 3000000);
}

TEST_CASE("a session that one node drops ends on both", "[links]") {
  linked_node one{{1}}, two{{2}};
  one.dial({two.address()});
  REQUIRE((one.sees("(+") && two.sees("(+")));
  auto& node = GENERATE(true, false) ? one : two;
  node.run([&] { node.net->drop(node.other, "it talks nonsense"); });
  CHECK((one.sees("(+-)(+") && two.sees("(+-)(+")));
  CHECK(node.logs("it talks nonsense"));
}

TEST_CASE("a node that stops sends what waits, takes leave, and keeps no work", "[links]") {
  linked_node one{{.store = 1, .down_after = 100s}}, two{{.store = 2, .down_after = 100s}};
  one.dial({two.address()});
  REQUIRE(one.is_connected());
  const auto held = std::make_shared<int>();
  one.net->post([&] {
    for (int count = 0; count < 100; ++count) one.send(topic::queues, {envelope_of_size(5000)});
    one.net->after(1h, [held] {});
  });
  one.net->stop();
  one.net->post([held] {});
  CHECK(held.use_count() == 1);
  CHECK(one.events == "(+-)");
  REQUIRE(two.sees("(+-)"));
  CHECK(two.received[topic::queues] == 100);
  linked_node again{{1}};
  again.dial({two.address()});
  CHECK(two.sees("(+-)(+"));
}

TEST_CASE("nodes that do not belong together both say why, once", "[links]") {
  const auto row =
      GENERATE(std::pair{node_plan{2, 7, "another secret, just as long"}, std::string{"a different secret"}},
               std::pair{node_plan{2, 8}, std::string{"another cluster"}},
               std::pair{node_plan{1}, std::string{"copies of one data directory"}});
  linked_node one{{1}}, two{row.first};
  one.dial({two.address()});
  CHECK((one.logs(row.second) && two.logs(row.second)));
  const auto after_more_tries = one.net->now() + 100ms;
  REQUIRE(one.comes_to([&] { return one.net->now() > after_more_tries; }));
  for (auto* node : {&one, &two}) {
    node->net->stop();
    CHECK(node->events.empty());
    CHECK(std::ranges::count(node->log, '\n') == 1);
  }
  CHECK_THAT(one.dialed[two.address()], ContainsSubstring(row.second));
}

TEST_CASE("a session ends when its nodes come to belong to different clusters", "[links]") {
  linked_node one{{1}}, two{{.store = 2, .cluster = 0, .serves = false}};
  one.dial({two.address()});
  REQUIRE((one.sees("(") && two.sees("(")));
  two.run([&] { two.net->set_members({8}, {}); });
  CHECK((one.sees("()") && two.sees("()") && one.logs("another cluster")));
}

TEST_CASE("a copy of a store does not push the running original out", "[links]") {
  linked_node one{{.store = 1, .down_after = 2s}}, two{{.store = 2, .down_after = 2s}}, copy{{2}};
  two.dial({one.address()});
  REQUIRE(one.is_connected());
  copy.dial({one.address()});
  CHECK((copy.logs("copies of one data directory") && one.logs("copies of one data directory")));
  CHECK((one.sees("(+") && copy.sees("")));
}

TEST_CASE("strangers are told which port this is, and idle ones keep no node out", "[links]") {
  linked_node one{{1}}, two{{2}};
  CHECK_THAT(answer_to(one, "GET / HTTP/1.1\r\n\r\n"),
             ContainsSubstring("400") && ContainsSubstring("--http"));
  CHECK_THAT(answer_to(one, {"AMQP\0\0\x09\x01", 8}), ContainsSubstring("--amqp"));
  CHECK_THAT(answer_to(one, "hello?"), ContainsSubstring("nodes of a Posthorn cluster"));
  CHECK(answer_to(one, "\x16\x03\x01" + std::string(1000, '\xFF')).size() < 10);
  CHECK(
      (one.logs("speaks HTTP") && one.logs("speaks AMQP") && one.logs("does not speak TLS as a node does")));
  const auto began = one.net->now();
  std::vector<int> idle(140);
  for (auto& socket : idle) socket = connect_to(one.address());
  CHECK(read_to_end(::dup(idle.front())).empty());
  two.dial({one.address()});
  CHECK(one.is_connected());
  CHECK(one.net->now() - began < 4s);
  for (const int socket : idle) ::close(socket);
  const linked_node impatient{{.down_after = 100ms}};
  CHECK(answer_to(impatient, "\x16").empty());
}

TEST_CASE("a secret is the same however an editor saved it, and a probe makes no session", "[links]") {
  linked_node one{{.secret = "sixteen letters!"}};
  const auto probed = [&](const std::string& text) {
    return probe({.secret_file = secret_file{text}.path}, one.address());
  };
  CHECK(probed("\xEF\xBB\xBF sixteen letters!\r\n\r\n").value().name == "mq1");
  std::string utf16 = "\xFF\xFE";
  for (const char c : std::string_view{"sixteen letters!\n"}) utf16 += {c, '\0'};
  CHECK(probed(utf16).value().cluster == cluster_id{7});
  CHECK_THAT(probed("sixteen Letters!").error().text, ContainsSubstring("a different secret"));
  CHECK_THAT(probed("\xEF\xBB\xBF \n").error().text, ContainsSubstring("is empty"));
  CHECK(one.sees(""));
}

TEST_CASE("a short secret is refused, and so is one that every user can read", "[links]") {
  const secret_file weak{"fifteen letters\n"}, strong{node_plan{}.secret};
  CHECK_THAT(check_credentials({.secret_file = weak.path}).error().text,
             ContainsSubstring("shorter than 16"));
  CHECK(check_credentials({.secret_file = strong.path, .previous_secret_file = weak.path}).has_value());
  std::filesystem::permissions(strong.path, std::filesystem::perms::others_read,
                               std::filesystem::perm_options::add);
  CHECK_THAT(check_credentials({.secret_file = strong.path}).error().text, ContainsSubstring("chmod o-rw"));
}

TEST_CASE("a node with two secrets links with a node that has either, whichever dials", "[links]") {
  const std::string before = "the secret before the rotation", after = "the secret after the rotation";
  for (const auto& theirs : {before, after}) {
    for (const bool dials : {true, false}) {
      CAPTURE(theirs, dials);
      linked_node one{{.secret = after, .previous_secret = before}}, two{{.store = 2, .secret = theirs}};
      (dials ? one : two).dial({(dials ? two : one).address()});
      CHECK((one.is_connected() && two.is_connected()));
    }
  }
  const linked_node old{{.secret = before}}, rotating{{.secret = after, .previous_secret = before}};
  const secret_file current{after}, previous{before}, other{node_plan{}.secret};
  CHECK(
      probe({.secret_file = current.path, .previous_secret_file = previous.path}, old.address()).has_value());
  CHECK_THAT(probe({.secret_file = other.path}, rotating.address()).error().text,
             ContainsSubstring("a different secret"));
}

TEST_CASE("wrong settings of links are refused, and a port in use is unreachable", "[links]") {
  const linked_node one{{1}};
  const secret_file file{node_plan{}.secret};
  const auto failure = [](const cluster_settings& settings) {
    return tcp_links::open(settings, {}, {}).error();
  };
  CHECK(failure({.listen = one.address(), .secret_file = file.path}).code == errc::unreachable);
  CHECK_THAT(failure({.listen = "mq1", .secret_file = file.path}).text, ContainsSubstring("HOST:PORT"));
  CHECK_THAT(failure({}).text, ContainsSubstring("--cluster-secret-file"));
  CHECK_THAT(failure({.secret_file = "/"}).text, ContainsSubstring("Is a directory"));
  CHECK_THAT(failure({.key = file.path}).text, ContainsSubstring("all three"));
  CHECK_THAT(failure({.certificate = file.path, .key = file.path, .ca = file.path}).text,
             ContainsSubstring("PEM"));
}

TEST_CASE("a stream of TLS goes on when it has changed its key", "[links]") {
  const auto proof =
      linking::credentials::load({.secret_file = secret_file{node_plan{}.secret}.path}, {}).value();
  linking::tls_stream one{proof, true}, two{proof, false};
  std::array<std::byte, 1> plain{};
  const auto carry = [&](linking::tls_stream& from, linking::tls_stream& to) {
    const auto octets = std::exchange(from.output(), {});
    auto rest = std::as_bytes(std::span{octets});
    std::size_t count = 0;
    while (to.read(rest, plain).value() != 0) ++count;
    return count;
  };
  for (int flight = 0; flight < 2; ++flight) {
    carry(two, one);
    carry(one, two);
  }
  constexpr std::size_t count = 70000, record_size = 23;
  for (std::size_t record = 0; record < count; ++record) one.write(plain).value();
  CHECK(one.output().size() > count * record_size);
  CHECK(carry(one, two) == count);
}

// These two measure, and want an optimized build: cluster_test '[links-speed]'
TEST_CASE("150,000 envelopes a second each way cost two nodes less than half a core", "[.][links-speed]") {
  const std::vector<envelope_ptr> batch(50, envelope_of_size(1024));
  linked_node one{{1}}, two{{2}};
  one.dial({two.address()});
  REQUIRE((one.is_connected() && two.is_connected()));
  const auto began = std::clock();
  auto due = std::chrono::steady_clock::now();
  for (int millisecond = 0; millisecond < 3000; ++millisecond) {
    for (auto* node : {&one, &two})
      node->net->post([node, &batch] {
        for (int count = 0; count < 3; ++count) node->send(topic::queues, batch);
      });
    std::this_thread::sleep_until(due += 1ms);
  }
  for (auto* node : {&one, &two})
    REQUIRE(node->comes_to([&] { return node->received[topic::queues] == 9000; }));
  const double cores = static_cast<double>(std::clock() - began) / CLOCKS_PER_SEC / 3;
  std::cout << cores << " cores\n";
  CHECK(cores < 0.5);
}

TEST_CASE("small frames pass while the largest envelope is under way", "[.][links-speed]") {
  linked_node one{{1}}, two{{2}};
  const auto largest = envelope_of_size(envelope::body_size_max);
  one.dial({two.address()});
  REQUIRE(one.is_connected());
  one.run([&] { one.send(topic::queues, {largest}); });
  auto longest = 0ms;
  for (std::uint64_t count = 1, arrived = 0; arrived == 0; ++count) {
    const auto began = one.net->now();
    one.run([&] { one.send(topic::status); });
    REQUIRE(two.comes_to([&] {
      arrived = two.received[topic::queues];
      return two.received[topic::status] == count;
    }));
    longest = std::max(longest, one.net->now() - began);
  }
  std::cout << longest.count() << " ms at most for a small frame\n";
  CHECK(longest < 50ms);
  CHECK(two.last.envelopes.at(0)->body().size() == envelope::body_size_max);
}

}  // namespace posthorn::cluster::link_tests
