#include "management/views/flow_graph.hpp"
#include "management/views/group_progress.hpp"

#include <catch2/catch_test_macros.hpp>

#include <algorithm>
#include <string>
#include <vector>

namespace flow_graph_test {

using namespace posthorn;
using namespace posthorn::http;
using enum flow_role;

std::size_t add(flow_graph& to, flow_role role, std::string name, std::uint64_t count = 1,
                std::uint64_t waiting = 0) {
  to.boxes.push_back({{role, "/", std::move(name)}, count, waiting});
  return to.boxes.size() - 1;
}

flow_graph map_of(const std::vector<flow_graph>& nodes, const flow_filter& filter = {}) {
  std::vector<flow_outline> outlines;
  for (const auto& one : nodes) outlines.push_back(outline_of(one, filter));
  const auto plan = plan_of(outlines, filter);
  std::vector<flow_graph> parts;
  for (const auto& one : nodes) parts.push_back(grouped(one, plan));
  for (const auto& one : parts) CHECK(one.boxes.size() <= 2 * flow_groups_max);
  return merged(parts, plan);
}

std::string title_of(const flow_box& box) { return box.key.name + box.key.pattern; }

flow_box box_in(const flow_graph& map, std::string_view title) {
  const auto found = std::ranges::find(map.boxes, title, title_of);
  REQUIRE(found != map.boxes.end());
  return *found;
}

// Returns -1 if there is no such link.
double rate_in(const flow_graph& map, std::string_view from, std::string_view to) {
  for (const auto& link : map.links) {
    if (title_of(map.boxes[link.from]) == from && title_of(map.boxes[link.to]) == to) return link.rate;
  }
  return -1;
}

// 9,999 queues on three nodes. The publisher is connected to the first, and sends one message a second to each.
std::vector<flow_graph> tenants() {
  std::vector<flow_graph> nodes(3);
  for (auto& one : nodes) add(one, exchange, "events");
  nodes[0].links.push_back({add(nodes[0], publisher, "shop"), 0, 9999});
  for (std::size_t i = 0; i < 9999; ++i) {
    const auto name = "tenant." + std::to_string(i) + ".jobs";
    auto& home = nodes[i % 3];
    const auto own = add(home, queue, name, 1, i == 5000 ? 700 : 1);
    home.links.push_back({0, own, 0});
    nodes[0].links.push_back({0, i % 3 == 0 ? own : add(nodes[0], queue, name, 0), 1});
  }
  return nodes;
}

TEST_CASE("a pattern replaces the parts of a name that vary", "[flow]") {
  const auto numbers = [](std::string_view name) { return flow_pattern_of(name, flow_level::numbers); };
  CHECK(numbers("eu.orders.17.dead") == "eu.orders.*.dead");
  CHECK(numbers("worker17") == "worker*");
  CHECK(numbers("reply-550e8400-e29b-abcd-a716-446655440000") == "reply-*");
  CHECK(numbers("amq.gen-JzTY20BRgKO-HjmUJj0wLg") == "amq.gen-*");
  CHECK(numbers("jobs-7-mail") == "jobs-*-mail");
  CHECK(flow_pattern_of("eu.orders.17.dead", flow_level::two_words) == "eu.orders.*");
  CHECK(flow_pattern_of("eu.orders.17.dead", flow_level::one_word) == "eu.*");
  CHECK(flow_pattern_of("worker17.in", flow_level::two_words) == "worker*");
  CHECK(flow_pattern_of("mail", flow_level::one_word) == "mail");
}

TEST_CASE("a name matches each of its own patterns", "[flow]") {
  for (const std::string name : {"a.1.b", "7", "..", "*", "a*b.3", "größe-12", "x-1-2-3-abcd", "-9-"}) {
    for (const auto level :
         {flow_level::numbers, flow_level::two_words, flow_level::one_word, flow_level::all})
      CHECK(flow_filter{queue, flow_pattern_of(name, level)}.matches({queue, "/", name}));
  }
  CHECK_FALSE(flow_filter{queue, "a*a"}.matches({queue, "/", "a"}));
  CHECK_FALSE(flow_filter{queue, "a.*.b*c"}.matches({queue, "/", "a.1.c"}));
  CHECK_FALSE(flow_filter{exchange, "a"}.matches({queue, "/", "a"}));
}

TEST_CASE("a few queues are not grouped", "[flow]") {
  flow_graph node;
  add(node, queue, "jobs.1");
  add(node, queue, "jobs.2");
  const auto map = map_of({node});
  CHECK(map.boxes.size() == 2);
  CHECK(box_in(map, "jobs.2").key.pattern.empty());
}

TEST_CASE("the worst of 10,000 queues is shown on its own, with the rate that another node measured",
          "[flow]") {
  const auto map = map_of(tenants());
  CHECK(map.boxes.size() == 4);
  CHECK(box_in(map, "tenant.5000.jobs").waiting == 700);
  CHECK(box_in(map, "tenant.*.jobs").count == 9998);
  CHECK(box_in(map, "tenant.*.jobs").waiting == 9998);
  CHECK(box_in(map, "events").count == 1);
  CHECK(rate_in(map, "events", "tenant.5000.jobs") == 1);
  CHECK(rate_in(map, "events", "tenant.*.jobs") == 9998);
}

TEST_CASE("a filter shows the worst matches, with the exchanges and publishers that feed them", "[flow]") {
  auto nodes = tenants();
  add(nodes[1], queue, "unrelated", 1, 1'000'000);
  const auto map = map_of(nodes, {queue, "tenant.5*.jobs"});
  CHECK(map.boxes.size() == flow_boxes_max + 3);
  CHECK(box_in(map, "tenant.5000.jobs").waiting == 700);
  CHECK(box_in(map, "tenant.*.jobs").count == 1111 - flow_boxes_max);
  CHECK(rate_in(map, "shop", "events") == 9999);
}

TEST_CASE("names without a pattern are folded into one box, and nothing is lost", "[flow]") {
  for (const std::size_t count : {std::size_t{40}, std::size_t{5000}}) {
    flow_graph node;
    const auto reader = add(node, consumer, "reader");
    for (std::size_t i = 0; i < count; ++i) {
      std::string name;
      for (const char digit : std::to_string(i)) name += static_cast<char>('k' + digit - '0');
      node.links.push_back({add(node, queue, name, 1, i), reader, 2});
    }
    const auto map = map_of({node});
    CHECK(map.boxes.size() <= flow_boxes_max + 1);
    CHECK(box_in(map, node.boxes.back().key.name).waiting == count - 1);
    CHECK(box_in(map, "*").count > 1);
    std::uint64_t queues = 0;
    double rate = 0;
    for (const auto& box : map.boxes) queues += box.key.role == queue ? box.count : 0;
    for (const auto& link : map.links) rate += link.rate;
    CHECK(queues == count);
    CHECK(rate == 2 * static_cast<double>(count));
  }
}

TEST_CASE("an idle binding is shown only if its queue gets nothing", "[flow]") {
  flow_graph node;
  const auto busy = add(node, exchange, "busy"), idle = add(node, exchange, "idle");
  const auto fed = add(node, queue, "fed"), unfed = add(node, queue, "unfed");
  node.links = {{busy, fed, 3}, {idle, fed, 0}, {busy, unfed, 0}};
  const auto map = map_of({node});
  CHECK(map.boxes.size() == 3);
  CHECK(rate_in(map, "busy", "unfed") == 0);
  CHECK(rate_in(map, "idle", "fed") == -1);
}

TEST_CASE("queues of one name in two virtual hosts are two boxes", "[flow]") {
  flow_graph node;
  add(node, queue, "jobs");
  node.boxes.push_back({{queue, "test", "jobs"}, 1});
  CHECK(map_of({node}).boxes.size() == 2);
}

}  // namespace flow_graph_test

TEST_CASE("the rate of a consumer group ignores first commits, rewinds and old measurements", "[flow]") {
  posthorn::http::group_progress progress;
  const auto rate_after = [&progress](std::int64_t now, std::map<std::int32_t, std::int64_t> offsets) {
    CHECK(progress.claim(now));
    CHECK_FALSE(progress.claim(now));
    progress.store({{.vhost = "/", .group = "billing", .topic = "orders", .offsets = std::move(offsets)}},
                   now);
    return progress.read(now).at(0).rate;
  };
  CHECK(rate_after(0, {{0, 100}, {1, 100}}) == 0);
  CHECK(rate_after(2000, {{0, 120}, {1, 0}, {2, 5000}}) == 10);
  CHECK(progress.read(60'000).empty());
  CHECK(rate_after(60'000, {{0, 9000}}) == 0);
}
