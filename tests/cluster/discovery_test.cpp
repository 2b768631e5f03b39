#include "base/base64.hpp"
#include "cluster/consensus/formation.hpp"
#include "cluster/discovery/absences.hpp"
#include "cluster/discovery/source_name.hpp"

#include <catch2/catch_test_macros.hpp>

#include <random>

namespace posthorn::cluster::discovering {
namespace {

using namespace std::chrono_literals;
using namespace std::string_literals;

const own_entry reader_of_lists{"posthorn@mq1", "10.0.0.1", 25700, 5672};

// New nodes that learn of each other one way at a time, and hear each other's statuses late.
class newcomers {
public:
  newcomers(std::size_t count, std::size_t expected_count, unsigned seed) : chance_{seed}, lists_(count) {
    for (std::size_t i = 0; i < count; ++i) {
      store_standing standing;
      standing.store = identity(i).store;
      standing.name = identity(i).name;
      standing.incarnation = 1;
      rules_.emplace_back(standing, std::vector<std::string>{}, false, false, expected_count);
    }
  }

  // Nobody hears of a founded cluster, so nothing but the promises keeps a second one from being founded.
  std::size_t founder_count() {
    std::set<std::size_t> founders;
    for (auto now = 0ms; now < 600s; now += 100ms) {
      const auto one = chance_() % rules_.size(), other = chance_() % rules_.size();
      if (founders.contains(one)) continue;
      if (chance_() % 40 == 0) discover(one, other);
      if (one != other && links_.contains(std::minmax(one, other)))
        rules_[one].on_status(identity(other), rules_[other].status());
      if (rules_[one].decide(now).founds) founders.insert(one);
    }
    return founders.size();
  }

private:
  static node_identity identity(std::size_t i) {
    return {"mq" + std::to_string(i), "mq" + std::to_string(i) + ":25672", {i + 1}};
  }

  // Each node is listed by its name and by its address.
  void discover(std::size_t one, std::size_t other) {
    const auto addresses = {identity(other).address, "10.0.0." + std::to_string(other) + ":25672"};
    lists_[one].insert(lists_[one].end(), addresses);
    rules_[one].on_discovered(lists_[one]);
    for (const auto& address : addresses) rules_[one].on_dialed(address, identity(other).store);
    links_.insert(std::minmax(one, other));
  }

  std::mt19937 chance_;
  std::vector<std::vector<std::string>> lists_;
  std::vector<formation> rules_;
  std::set<std::pair<std::size_t, std::size_t>> links_;
};

TEST_CASE("nodes whose lists are partial have exactly one founder", "[discovery]") {
  for (unsigned seed = 0; seed < 100; ++seed) {
    CAPTURE(seed);
    CHECK(newcomers{2 + seed % 5, 2 + seed % 5, seed}.founder_count() == 1);
  }
}

TEST_CASE("more nodes than are expected can have two founders", "[discovery]") {
  unsigned seed = 0;
  while (seed < 100 && newcomers{2, 1, seed}.founder_count() < 2) ++seed;
  CHECK(seed < 100);
}

TEST_CASE("the servers and the prefix of etcd are told apart", "[discovery]") {
  const auto where =
      std::get<etcd_prefix>(parse_source_name("etcd:https://e1,http://[::1]:7/mq/nodes").value());
  REQUIRE(where.servers.size() == 2);
  CHECK(where.servers[0].text() == "https://e1:2379");
  CHECK(where.servers[1].text() == "http://[::1]:7");
  CHECK(where.prefix == "/mq/nodes/");
  for (const char* wrong : {"", "etcd", "etcd:e1/mq", "etcd:http://e1/", "etcd:http://:1/mq",
                            "etcd:http://e1:99999/mq", "dns:a b", "kubernetes:/mq", "kubernetes:mq?x"}) {
    CAPTURE(wrong);
    CHECK_FALSE(parse_source_name(wrong).has_value());
  }
}

TEST_CASE("a value in etcd names the port of AMQP, and leads to that of the cluster", "[discovery]") {
  const auto address_of = [](const std::string& value, const char* lease = "0") {
    const auto range =
        read_etcd_range(R"({"header": {"revision": "2"}, "kvs": [{"key": ")" + base64_of("/mq/mq2") +
                            R"(", "value": ")" + base64_of(value) + R"(", "lease": ")" + lease + "\"}]}",
                        "/mq/", reader_of_lists);
    return range.value().found.nodes.empty() ? "" : range->found.nodes[0].address;
  };
  CHECK(address_of("http://mq2:5672") == "mq2:25700");
  CHECK(address_of("http://mq2:5672/\n") == "mq2:25700");
  CHECK(address_of("http://mq2:5672", "9") == "mq2:25672");
  CHECK(address_of(etcd_value_of({"mq2", "fd00::2", 7, 5672}), "9") == "[fd00::2]:7");
  for (const char* wrong :
       {"", "mq2", "http://", "http://mq2?cluster=", "http://mq2?cluster=65543", "http://0.0.0.0"})
    CHECK(address_of(wrong).empty());
}

TEST_CASE("a pod with addresses of two families counts once", "[discovery]") {
  const auto found = read_endpoint_slices(R"({"kind": "EndpointSliceList", "items": [
    {"ports": [{"name": "amqp", "port": 5672}], "endpoints": [{"addresses": ["10.0.0.2"], "targetRef": {"name": "mq2"}}]},
    {"ports": null, "endpoints": [{"addresses": ["fd00::2"], "targetRef": {"name": "mq2"}}]}, {"endpoints": null}]})",
                                          reader_of_lists);
  CHECK(found.value().nodes == std::vector<listed_node>{{"10.0.0.2:25700", "mq2"}});
  CHECK_FALSE(read_endpoint_slices(R"({"kind": "Status"})", reader_of_lists).has_value());
}

TEST_CASE("an answer of DNS that is cut off or damaged is never read beyond its end", "[discovery]") {
  const auto whole = "\0\1\x81\x80\0\1\0\1\0\0\0\0"s + "\2mq\4test\0\0\x21\0\1"s +
                     "\xC0\x0C\0\x21\0\1\0\0\0\0\0\x0C"s + "\0\0\0\0\x64\x49\3mq1\xC0\x0F"s;
  CHECK(read_srv_answer(whole).value().nodes == std::vector<listed_node>{{"mq1.test:25673"}});
  for (std::size_t at = 0; at < whole.size(); ++at) {
    CHECK_FALSE(read_srv_answer(whole.substr(0, at)).has_value());
    for (const char other : {'\0', '\x3F', '\xC0', '\xFF'}) {
      auto damaged = whole;
      damaged[at] = other;
      const auto read = read_srv_answer(damaged);
      CHECK((!read || read->nodes.size() <= 1));
    }
  }
}

TEST_CASE("a member is overdue when it was down and not listed all the time", "[discovery]") {
  const roster all{
      .self = {0},
      .members = {{{0}, {1}, "posthorn@a", "10.0.0.1:25672"}, {{1}, {2}, "posthorn@b", "10.0.0.2:25672"}}};
  const std::vector<listed_node> only_self{{"10.0.0.1:25672"}};
  absences watch{10s};
  REQUIRE(watch.on_listed(only_self, all, {}, 1s));
  std::optional<node_number> expected;
  SECTION("and nothing else has happened") { expected = node_number{1}; }
  SECTION("but not if it ran") { watch.on_listed(only_self, all, {store_id{2}}, 5s); }
  SECTION("or was listed by its name") { watch.on_listed({only_self[0], {"b:1", "b"}}, all, {}, 5s); }
  SECTION("or by its address") { watch.on_listed({only_self[0], {"10.0.0.2:25672"}}, all, {}, 5s); }
  SECTION("or the source failed") { watch.on_failure(); }
  SECTION("or was empty") { CHECK_FALSE(watch.on_listed({}, all, {}, 5s)); }
  SECTION("also if another member has its address by now") {
    auto grown = all;
    grown.members.push_back({{2}, {3}, "posthorn@c", "10.0.0.2:25672"});
    watch.on_listed({only_self[0], {"10.0.0.2:25672"}}, grown, {store_id{3}}, 5s);
    expected = node_number{1};
  }
  CHECK_FALSE(watch.overdue());
  watch.on_listed(only_self, all, {}, 11s);
  CHECK(watch.overdue() == expected);
  watch.on_listed(only_self, all, {}, 12s + absences::gap_max);
  CHECK_FALSE(watch.overdue());
}

}  // namespace
}  // namespace posthorn::cluster::discovering
