#include "cli/rabbitmq/rabbitmqctl_nodes.hpp"

#include <boost/json/object.hpp>
#include <catch2/catch_test_macros.hpp>

namespace rabbitmqctl_nodes_test {

using posthorn::cluster_address_of;
using posthorn::member_called;

boost::json::array some_members() {
  boost::json::array out;
  for (const auto& [name, address] : {std::pair{"posthorn@a", "10.0.0.1:25672"}, std::pair{"mq2", "b:25672"},
                                      std::pair{"one@c", "c:25701"}, std::pair{"two@c", "c:25702"}})
    out.push_back(boost::json::object{{"name", name}, {"address", address}});
  return out;
}

TEST_CASE("a node's name stands for its host at the usual port", "[command_line]") {
  CHECK(cluster_address_of("rabbit@node1") == "node1:25672");
  CHECK(cluster_address_of("node1") == "node1:25672");
  CHECK(cluster_address_of("rabbit@[::1]") == "[::1]:25672");
  CHECK(cluster_address_of("rabbit@node1:25701") == "node1:25701");
}

TEST_CASE("a member is found by its name, its host or its address", "[command_line]") {
  CHECK(*member_called(some_members(), "two@c") == "two@c");
  CHECK(*member_called(some_members(), "rabbit@a") == "posthorn@a");
  CHECK(*member_called(some_members(), "rabbit@b") == "mq2");
  CHECK(*member_called(some_members(), "c:25701") == "one@c");
}

TEST_CASE("no member is guessed", "[command_line]") {
  for (const auto* given : {"rabbit@c", "hare@a", "a", "rabbit@", ""}) {
    CAPTURE(given);
    CHECK_FALSE(member_called(some_members(), given).has_value());
  }
}

TEST_CASE("-n means a node by its name, its prefix or its host", "[command_line]") {
  for (const char* given : {"rabbit@mq1", "rabbit@mq1.example.org", "posthorn", "posthorn@localhost"})
    CHECK(posthorn::means_node("posthorn@mq1", given));
  for (const char* given : {"rabbit@mq10", "hare@mq1", "hare", "mq"})
    CHECK_FALSE(posthorn::means_node("posthorn@mq1", given));
  CHECK_FALSE(posthorn::means_node("hare@mq1", "rabbit@mq1"));
  CHECK_FALSE(posthorn::means_node("rabbit@10.0.0.1", "rabbit@10.0.0.12"));
}

}  // namespace rabbitmqctl_nodes_test
