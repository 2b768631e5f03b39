#include "cli/rabbitmq/list_formats.hpp"

#include <boost/json/array.hpp>
#include <catch2/catch_test_macros.hpp>

namespace list_formats_test {

using posthorn::formatted;
using posthorn::printed_list;

const printed_list queues{{"name", "durable"}, {{"a b", true}, {"c,\"d\"", nullptr}}};

TEST_CASE("lists are printed as scripts of RabbitMQ's tools expect them", "[command_line]") {
  CHECK(formatted(queues, "table") == "name\tdurable\na b\ttrue\nc,\"d\"\t\n");
  CHECK(formatted(queues, "table", false) == "a b\ttrue\nc,\"d\"\t\n");
  CHECK(formatted(queues, "csv") == "name,durable\na b,true\n\"c,\"\"d\"\"\",\n");
  CHECK(formatted(queues, "raw_json") ==
        R"([{"name":"a b","durable":true},{"name":"c,\"d\"","durable":null}])"
        "\n");
  CHECK(formatted(queues, "tsv") == "name\tdurable\na b\tTrue\nc,\"d\"\t\n");
  CHECK(formatted(queues, "kvp") == R"(name="a b" durable="True")"
                                    "\n"
                                    R"(name="c,\"d\"" durable="")"
                                    "\n");
  CHECK(formatted(queues, "bash") == "a b c,\"d\"\n");
  CHECK(formatted(queues, "long").find("\n   name: a b\ndurable: True\n\n---") != std::string::npos);
}

TEST_CASE("tags are a list, in the words of each tool", "[command_line]") {
  const printed_list users{{"tags"}, {{boost::json::array{"monitoring", "policymaker"}}}};
  CHECK(formatted(users, "table", false) == "[monitoring, policymaker]\n");
  CHECK(formatted(users, "tsv", false) == "monitoring policymaker\n");
}

TEST_CASE("a list of nothing has no titles", "[command_line]") {
  const printed_list none{{"name"}, {}};
  for (const char* format : {"table", "csv", "tsv", "kvp", "long"}) CHECK(formatted(none, format).empty());
  CHECK(formatted(none, "json") == "[]\n");
}

TEST_CASE("a name is never a formula in CSV, and a number stays a number", "[command_line]") {
  const printed_list names{{"name", "priority"},
                           {{"=1+1", -1}, {"+a", 0}, {"-a", 0}, {"@a,b", 0}, {"a=b", 0}}};
  CHECK(formatted(names, "csv", false) == "'=1+1,-1\n'+a,0\n'-a,0\n\"'@a,b\",0\na=b,0\n");
}

}  // namespace list_formats_test
