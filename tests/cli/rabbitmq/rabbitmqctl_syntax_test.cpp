#include "cli/rabbitmq/rabbitmqctl_syntax.hpp"

#include <catch2/catch_test_macros.hpp>

#include <string>
#include <vector>

namespace rabbitmqctl_syntax_test {

using posthorn::advice_about;
using posthorn::arguments_of;
using posthorn::in_own_words;
using words = std::vector<std::string>;

TEST_CASE("orders of rabbitmqctl are said in our own words", "[command_line]") {
  CHECK(in_own_words({"set_permissions", "-p", "/", "anna", ".*", ".*", ".*"}) ==
        words{"permissions", "set", "--vhost", "/", "anna", ".*", ".*", ".*"});
  CHECK(in_own_words({"--url", "add_user", "-q", "-n", "rabbit@a", "add_user", "anna", "secret"}) ==
        words{"-n", "rabbit@a", "--url", "add_user", "-q", "users", "add", "anna", "secret"});
  CHECK(in_own_words({"set_operator_policy", "--priority", "1", "cap", ".*", "{}"}) ==
        words{"policies", "set", "--operator", "--yes", "--priority", "1", "cap", ".*", "{}"});
  CHECK(in_own_words({"close_all_user_connections", "anna", "maintenance"}) ==
        words{"connections", "close", "--user", "anna", "maintenance"});
}

TEST_CASE("what is none of their words stays as it is", "[command_line]") {
  for (const words& own : {words{}, words{"users", "add", "add_user"}, words{"list", "queues"},
                           words{"--help"}, words{"list", "queues", "--vhost", "/"}, words{"backup", "-q"}})
    CHECK(in_own_words(own) == own);
}

TEST_CASE("lists may name their columns", "[command_line]") {
  CHECK(in_own_words({"list", "queues", "name", "messages"}) == words{"list_queues", "name", "messages"});
  CHECK(in_own_words({"list", "queues", "--formatter", "tsv"}) == words{"list_queues", "--formatter", "tsv"});
  CHECK(in_own_words({"list", "connections"}) == words{"list_connections"});
  CHECK(in_own_words({"-q", "list_queues", "name"}) == words{"list_queues", "-q", "name"});
}

TEST_CASE("the options of rabbitmqadmin mean what they mean there", "[command_line]") {
  CHECK(arguments_of("rabbitmqadmin", {"-H", "mq1", "-P", "15673", "-u", "anna", "--password=x", "-V", "shop",
                                       "list", "queues"}) ==
        words{"--url", "http://mq1:15673", "--user", "anna", "--password", "x", "list", "queues", "--vhost",
              "shop", "--formatter", "boxes"});
  CHECK(arguments_of("rabbitmqadmin", {"-f", "tsv", "list", "queues"}) ==
        words{"list", "queues", "--formatter", "tsv", "--all-vhosts"});
  CHECK(arguments_of("rabbitmqadmin",
                     {"-p", "mine", "users", "declare", "--name", "anna", "--password", "hers"}) ==
        words{"--password", "mine", "declare", "user", "name=anna", "password=hers"});
  CHECK(arguments_of("posthorn", {"-p", "x"}) == words{"-p", "x"});
}

TEST_CASE("a program with their name does as theirs does", "[command_line]") {
  CHECK(arguments_of("rabbitmqctl", {"-s", "-n", "rabbit@a", "delete_user", "anna"}) ==
        words{"-n", "rabbit@a", "--quiet", "users", "delete", "--if-exists", "anna"});
  CHECK(arguments_of("rabbitmqctl", {"-q", "version"}) == words{"-q", "familiar_version"});
  CHECK(arguments_of("posthorn", {"delete_user", "anna"}) == words{"delete_user", "anna"});
}

TEST_CASE("a verb that acts on one node hears which is meant", "[command_line]") {
  CHECK(in_own_words(arguments_of("rabbitmqctl", {"-n", "rabbit@a", "-s", "--erlang-cookie", "x",
                                                  "reset"})) == words{"reset", "-n", "rabbit@a", "--quiet"});
  CHECK(in_own_words({"-t", "5", "await_online_nodes", "3"}) == words{"await_online_nodes", "-t", "5", "3"});
}

TEST_CASE("a command's options may stand before it", "[command_line]") {
  CHECK(in_own_words({"-p", "shop", "delete_queue", "orders"}) ==
        words{"queues", "delete", "--yes", "orders", "--vhost", "shop"});
  CHECK(in_own_words({"--password", "-l", "--formatter=json", "cluster_status"}) ==
        words{"--password", "-l", "status", "--of-cluster", "--formatter=json"});
}

TEST_CASE("nothing after two dashes is an option", "[command_line]") {
  auto found = in_own_words(posthorn::with_literals_marked({"add_user", "--", "-n", "-s"}));
  for (auto& word : found) word = posthorn::without_literal_marks(word);
  CHECK(found == words{"users", "add", std::string{posthorn::end_of_options}, "-n", "-s"});
}

TEST_CASE("who asks for what is not here hears what does the same", "[command_line]") {
  CHECK(advice_about("shutdown").find("systemctl") != std::string::npos);
  CHECK(advice_about("orders").empty());
}

}  // namespace rabbitmqctl_syntax_test
