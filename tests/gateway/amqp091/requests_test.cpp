#include "gateway/amqp091/requests.hpp"

#include <catch2/catch_test_macros.hpp>

namespace requests_test {

using namespace posthorn;
using namespace posthorn::amqp091;

namespace {

constexpr auto declare = id_of<method::queue_declare>;

}  // namespace

TEST_CASE("requests of one kind may follow each other, and no others", "[requests]") {
  request_queue requests;
  CHECK(requests.may_follow(request_kind::alone));
  requests.add(1, declare, false, request_kind::of_topology);
  CHECK(requests.may_follow(request_kind::of_topology));
  CHECK_FALSE(requests.may_follow(request_kind::of_queue));
  CHECK_FALSE(requests.may_follow(request_kind::alone));
}

TEST_CASE("answers leave in the order of the requests, whoever answers first", "[requests]") {
  request_queue requests;
  const auto first = requests.add(1, declare, false, request_kind::of_queue).token;
  const auto second = requests.add(2, declare, false, request_kind::of_queue).token;
  requests.set_answer(*requests.find(second), {second, done{}});
  CHECK(requests.first_answered() == nullptr);
  requests.set_answer(*requests.find(first), {first, done{}});
  REQUIRE(requests.first_answered() != nullptr);
  CHECK(requests.first_answered()->channel == 1);
  requests.pop();
  REQUIRE(requests.first_answered() != nullptr);
  CHECK(requests.first_answered()->channel == 2);
  requests.pop();
  CHECK(requests.empty());
  CHECK(requests.find(first) == nullptr);
  CHECK(requests.find(second + 1) == nullptr);
}

TEST_CASE("a queue is being deleted until the request is answered", "[requests]") {
  request_queue requests;
  const mailbox_id queue{7};
  auto& made = requests.add(1, id_of<method::queue_delete>, false, request_kind::of_queue);
  requests.set_deletes(made, queue);
  CHECK(requests.is_deleting(queue));
  requests.set_answer(made, {made.token, messages_removed{}});
  CHECK_FALSE(requests.is_deleting(queue));
}

}  // namespace requests_test
