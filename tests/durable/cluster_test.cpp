// Two nodes of a cluster in one process, as programs use them. tests/e2e/cluster/replication/cluster_actors.py has what needs processes.
#include "actors/supervisor.hpp"
#include "bank.capnp.h"
#include "broker/broker.hpp"
#include "cluster/actors/actor_session.hpp"
#include "cluster/cluster_node.hpp"
#include "durable/state/history.hpp"
#include "posthorn/events.hpp"
#include "posthorn/node.hpp"
#include "posthorn/supervision.hpp"
#include "tests/persist/scratch.hpp"

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <caf/event_based_actor.hpp>
#include <caf/scoped_actor.hpp>

#include <catch2/catch_test_macros.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>

#include <fstream>
#include <future>
#include <thread>

namespace cluster_test {

using namespace posthorn;
using namespace std::chrono_literals;
using Catch::Matchers::ContainsSubstring;

namespace {

constexpr auto patience = 30s;  // under a sanitizer on a busy machine, too

bool eventually(const std::function<bool()>& condition) {
  const auto give_up_at = std::chrono::steady_clock::now() + patience;
  while (!condition()) {
    if (std::chrono::steady_clock::now() > give_up_at) return false;
    std::this_thread::sleep_for(1ms);
  }
  return true;
}

template <class T>
std::string why_not(const result<T>& outcome) {
  return outcome ? "" : outcome.error().text;
}

std::vector<std::string> two_free_addresses() {
  boost::asio::io_context io;
  const boost::asio::ip::tcp::endpoint any{boost::asio::ip::address_v4::loopback(), 0};
  const boost::asio::ip::tcp::acceptor one{io, any}, other{io, any};
  return {"127.0.0.1:" + std::to_string(one.local_endpoint().port()),
          "127.0.0.1:" + std::to_string(other.local_endpoint().port())};
}

caf::behavior servant(caf::event_based_actor* self) {
  const auto promises = std::make_shared<std::vector<caf::response_promise>>();
  const auto count = std::make_shared<int>(0);
  return {[self, promises, count](const std::string& order) {
            auto answer = self->make_response_promise();
            if (order == "wait") return promises->push_back(answer);
            if (order == "refuse") return answer.deliver(caf::make_error(caf::sec::invalid_argument, "no"));
            if (order == "handle") return answer.deliver(caf::actor_cast<caf::actor>(self));
            if (order == "fail") self->quit(caf::sec::bad_function_call);
            answer.deliver(order == "count" ? std::to_string(*count) : order + "!");
          },
          // It counts only those that come in their order.
          [count](int index, const std::string&) { *count += index == *count ? 1 : 0; }};
}

caf::actor start_servant(caf::actor_system& system) { return system.spawn(servant); }

struct two_nodes {
  two_nodes() {
    const auto secret_file = directory.path() / "secret";
    std::ofstream{secret_file} << "a secret that only these two nodes have\n";
    std::filesystem::permissions(secret_file, std::filesystem::perms::owner_read);
    const auto addresses = two_free_addresses();
    const auto start = [&](const std::string& name, const std::string& address) {
      return node::start(
                 {.node_name = name,
                  .data_directory = directory.path() / name,
                  .map_size = std::uint64_t{256} << 20U,
                  .threads = 2,
                  .passwords = {1, 8192},
                  .log = [](auto, const auto&) {}},
                 {.listen = address, .nodes = addresses, .secret_file = secret_file, .down_after = patience})
          .value();
    };
    auto other = std::async(std::launch::async, start, "b", addresses[1]);
    a = start("a", addresses[0]);
    b = other.get();
    // Each has heard by then that the other one serves.
    REQUIRE(eventually([this] { return a->find_actors("") && b->find_actors(""); }));
  }

  // Starts a servant on b, and finds it from a.
  [[nodiscard]] actor_reference far_servant() const {
    REQUIRE(b->supervise(group("staff").intensity(10, 60s).with(child("servant", start_servant))));
    return a->find_actor("/user/staff/servant").value();
  }

  // The result is the answer, or the text of the error.
  template <class Question>
  std::string ask(const caf::actor& to, const Question& question, caf::timespan within = patience) const {
    std::string out;
    const caf::scoped_actor self{a->system()};
    self->request(to, within, question)
        .receive([&](const std::string& answer) { out = answer; },
                 [&](const caf::error& why) { out = to_string(why); });
    return out;
  }
  std::string order(const actor_reference& to, const std::string& what) const { return ask(to.get(), what); }

  scratch_directory directory;
  std::unique_ptr<node> a, b;
};

caf::error next_down(const caf::scoped_actor& self) {
  caf::error out;
  self->receive([&](const caf::down_msg& down) { out = down.reason; }, caf::after(patience) >> [] {});
  return out;
}

}  // namespace

TEST_CASE_METHOD(two_nodes, "a program without the kind queries, searches and reads histories", "[cluster]") {
  REQUIRE(why_not(b->add(
              durable<bank::Account>("account")
                  .shards(3)
                  .keep_events(true)
                  .on_event<bank::Deposit>([](auto state, auto m) { state.setBalance(m.getAmount()); })
                  .on<bank::Deposit>([](auto& t, auto m) {
                    t.template record<bank::Deposit>([&](auto event) { event.setAmount(m.getAmount()); });
                  })
                  .query<bank::Ask, bank::Balance>([](auto account, auto, auto out) {
                    if (!account.exists()) throw std::runtime_error{"no such account"};
                    out.setAmount(account.state().getBalance());
                  })
                  .index("odd", [](auto account) { return account.getBalance() % 2 != 0; }))) == "");
  REQUIRE(eventually([this] { return a->find("account").where("odd", true).page(1).has_value(); }));
  for (int id = 0; id < 6; ++id) {
    const auto name = "account/" + std::to_string(id);
    // The query does not overtake the message before it.
    auto sent = a->send<bank::Deposit>(name, [id](auto m) { m.setAmount(id); });
    CHECK(a->ask<bank::Ask, bank::Balance>(name, patience, [](auto) {}).value()->get().getAmount() == id);
    CHECK(why_not(sent.get()) == "");
  }
  CHECK_THAT(why_not(a->ask<bank::Ask, bank::Balance>("account/x", patience, [](auto) {})),
             ContainsSubstring("no such account"));
  CHECK(a->find("account").page(100).value().size() == 6);
  CHECK(a->find("account").where("odd", true).page(5, "account/1").value() ==
        std::vector<std::string>{"account/3", "account/5"});
  CHECK(a->history_of("account/4").value().at(0).as<bank::Deposit>()->get().getAmount() == 4);
  CHECK(a->history_of("account/4", 2).value().empty());
}

TEST_CASE_METHOD(two_nodes, "two supervisors share one singleton, and restart it", "[cluster]") {
  const auto starts = std::make_shared<std::atomic<int>>(0);
  REQUIRE(b->offer("servant", [starts](caf::actor_system& system, std::uint64_t fence) {
    *starts += fence != 0 ? 1 : 100;
    return start_servant(system);
  }));
  const auto staff = group("staff").intensity(10, 60s).with(child("servant", singleton{"servant"}));
  REQUIRE(why_not(a->supervise(staff)) == "");
  REQUIRE(why_not(b->supervise(staff)) == "");
  const auto far = a->find_actor("/user/staff/servant").value();
  CHECK(order(far, "hello") == "hello!");
  CHECK(*starts == 1);
  CHECK(order(far, "fail") == "fail!");
  REQUIRE(eventually([&] { return *starts == 2 && far.get() && order(far, "hello") == "hello!"; }));
  CHECK_THAT(why_not(a->supervise(group("wrong").with(child("x", singleton{"a b"})))),
             ContainsSubstring("cannot be the name of a singleton"));
}

TEST_CASE_METHOD(two_nodes, "a program without a sharded kind reaches all of its shards", "[cluster]") {
  REQUIRE(why_not(b->add(durable<bank::Account>("account")
                             .shards(4)
                             .on<bank::Deposit>([](auto& t, auto m) { t.state().setBalance(m.getAmount()); })
                             .on<bank::Ask>([](auto& t, auto) { t.reply(t.state()); }))) == "");
  REQUIRE(a->declare_exchange("gifts", exchange_type::fanout));
  std::vector<std::string> names;
  for (char id = 'a'; id <= 'j'; ++id)
    REQUIRE(why_not(a->bind(names.emplace_back(std::string{"account/"} + id), "gifts")) == "");
  REQUIRE(why_not(a->publish<bank::Deposit>("gifts", "", [](auto m) { m.setAmount(7); }).get()) == "");
  for (const auto& name : names) {
    CHECK(a->ask<bank::Ask, bank::Account>(name, patience, [](auto) {}).value()->get().getBalance() == 7);
    CHECK(a->state_of<bank::Account>(name).value()->get().getBalance() == 7);
  }
  CHECK(a->find_actors("").value() == names);
  CHECK(b->find_actors("account/", 2, "account/c").value() == std::vector{names[3], names[4]});
}

TEST_CASE_METHOD(two_nodes, "a program uses the queues and durable actors of another node", "[cluster]") {
  REQUIRE(why_not(b->declare_queue("orders")) == "");
  REQUIRE(why_not(a->declare_queue("orders")) == "");
  REQUIRE(why_not(a->send<bank::Deposit>("orders", [](auto m) { m.setAmount(5); }).get()) == "");
  const auto taken = a->take("orders").value();
  REQUIRE(taken);
  CHECK(answer_of<bank::Deposit>{*taken}.get().getAmount() == 5);
  CHECK(!b->take("orders").value());

  REQUIRE(b->add(durable<bank::Account>("account")
                     .on<bank::Deposit>([](auto& t, auto m) {
                       t.state().setBalance(t.state().getBalance() + m.getAmount());
                     })
                     .on<bank::Ask>([](auto& t, auto) { t.reply(t.state()); })));
  REQUIRE(a->add(durable<bank::Account>("donor").on<bank::Announce>([](turn<bank::Account>& t, auto) {
    t.publish<bank::Deposit>("gifts", "", [](auto m) { m.setAmount(100); });
  })));
  REQUIRE(a->declare_exchange("gifts", exchange_type::fanout));
  REQUIRE(why_not(a->bind("account/anna", "gifts")) == "");
  REQUIRE(why_not(a->send<bank::Deposit>("account/anna", [](auto m) { m.setAmount(7); }).get()) == "");
  REQUIRE(why_not(a->publish<bank::Deposit>("gifts", "", [](auto m) { m.setAmount(20); }).get()) == "");
  CHECK(a->ask<bank::Ask, bank::Account>("account/anna", patience, [](auto) {}).value()->get().getBalance() ==
        27);
  REQUIRE(a->send<bank::Announce>("donor/dora", [](auto) {}).get());
  CHECK(eventually(
      [&] { return a->state_of<bank::Account>("account/anna").value()->get().getBalance() == 127; }));
  CHECK_THAT(why_not(a->state_of<bank::Balance>("account/anna")), ContainsSubstring("is no"));
  CHECK(a->find_actors("", 1).value() == std::vector<std::string>{"account/anna"});
  CHECK(a->find_actors("account/", 10, "account/anna").value().empty());

  // These are more names than one answer holds.
  std::vector<std::future<result<void>>> sent;
  for (int index = 0; index < 260; ++index)
    sent.push_back(
        a->send<bank::Deposit>("account/" + std::to_string(index), [](auto m) { m.setAmount(1); }));
  REQUIRE(std::all_of(sent.begin(), sent.end(), [](auto& one) { return one.get().has_value(); }));
  CHECK(a->find_actors("account/", 1000).value() == b->find_actors("account/", 1000).value());
  CHECK(a->find_actors("account/", 259).value().size() == 259);
}

TEST_CASE_METHOD(two_nodes, "a turn's questions, activities and a consumer reach another node", "[cluster]") {
  const activity<bank::Deposit, bank::Balance> doubling{
      "double", [](auto&, auto in, auto out) { out.setAmount(2 * in.getAmount()); }};
  REQUIRE(why_not(b->add(doubling)) == "");
  REQUIRE(why_not(a->add(doubling)) == "");
  REQUIRE(b->declare_queue("results"));
  REQUIRE(a->add(durable<bank::Account>("clerk")
                     .on<bank::Ask>([](turn<bank::Account>& t, auto) {
                       t.start<bank::Deposit>("double", [](auto m) { m.setAmount(1); });
                       t.ask<bank::Deposit, bank::Fail>(
                           "double/1", patience, [](auto m) { m.setAmount(20); }, [](auto) {});
                     })
                     .on<bank::Fail>([](auto&, auto) {})
                     .on<bank::Balance>([](turn<bank::Account>& t, auto result) {
                       t.send<bank::Balance>("results", [&](auto m) { m.setAmount(result.getAmount()); });
                     })));
  std::atomic<std::int64_t> sum{0};
  const auto consumer =
      a->consume<bank::Balance>("results", 1, [&sum](auto m, held_message&) { sum += m.getAmount(); });
  REQUIRE(why_not(consumer) == "");
  REQUIRE(why_not(b->send<bank::Ask>("clerk/1", [](auto) {}).get()) == "");
  CHECK(eventually([&] { return sum == 42; }));
}

TEST_CASE_METHOD(two_nodes, "a plain actor of another node answers, refuses and is late as a local one",
                 "[cluster]") {
  const auto far = far_servant();
  CHECK(far.path() == "b:/user/staff/servant");
  CHECK(!a->find_actor("a:/user/staff/servant"));
  CHECK(order(far, "hello") == "hello!");
  CHECK(order(far, "refuse") == R"(caf::sec::invalid_argument("no"))");
  CHECK_THAT(ask(far.get(), std::string{"wait"}, 10ms), ContainsSubstring("request_timeout"));

  CHECK_THAT(ask(far.get(), far.get()), ContainsSubstring("send the actor's path"));
  CHECK_THAT(order(far, "handle"), ContainsSubstring("send the actor's path"));
  CHECK_THAT(ask(far.get(), tick{}), ContainsSubstring("`inspect`"));
  CHECK_THAT(order(far, std::string(cluster::packed_message::size_max, 'x')), ContainsSubstring("in parts"));
  CHECK(!far.send(tick{}));
  CHECK_THAT(a->broker().metrics(), ContainsSubstring("posthorn_cluster_actor_messages_refused_total 4"));

  // Only the other node knows this actor: it lives until it has its answer, and no longer.
  const auto heard = std::make_shared<std::atomic<bool>>(false);
  const auto asker = a->system()
                         .spawn([heard, far](caf::event_based_actor* self) -> caf::behavior {
                           self->send(far.get(), "you");
                           return {[heard](const std::string& answer) { *heard = answer == "you!"; }};
                         })
                         .address();
  CHECK(eventually([&] { return *heard && !caf::actor_cast<caf::actor>(asker); }));

  // While the cluster's thread is held up, messages are taken up to the limit. All of those arrive.
  std::promise<void> go_on;
  a->cluster_part()->network().post([held = go_on.get_future().share()] { held.wait(); });
  const std::string large(cluster::actor_session::waiting_max / 16, 'x');
  int count = 0;
  while (count < 100 && far.send(count, large)) ++count;
  CHECK(count == 16);
  CHECK_THAT(order(far, "count"), ContainsSubstring("too many messages are queued for node 'b'"));
  go_on.set_value();
  CHECK(eventually([&] { return order(far, "count") == "16"; }));
}

TEST_CASE_METHOD(two_nodes, "monitors and links reach a plain actor of another node", "[cluster]") {
  const caf::scoped_actor self{a->system()};
  // The monitor holds although the handle and the reference are dropped.
  self->monitor(far_servant().get());
  const auto far = a->find_actor("b:/user/staff/servant").value();
  const auto first = far.get();
  CHECK(order(far, "fail") == "fail!");
  CHECK(next_down(self) == caf::sec::bad_function_call);
  CHECK_THAT(ask(first, std::string{"hello"}), ContainsSubstring("request_receiver_down"));

  REQUIRE(eventually([&] { return far.get() != nullptr; }));
  self->monitor(far.get());
  a->system().spawn([far](caf::event_based_actor* partner) {
    partner->link_to(far.get());
    partner->quit(caf::sec::invalid_argument);
  });
  CHECK(next_down(self) == caf::sec::invalid_argument);

  REQUIRE(eventually([&] { return far.get() != nullptr; }));
  self->monitor(far.get());
  auto open = self->request(far.get(), patience, "wait");
  auto& way = a->cluster_part()->network();
  way.post([&way, other = b->broker().context().number] { way.drop(other, "a test ends the session"); });
  std::string answer;
  open.receive([](const std::string&) {}, [&](const caf::error& why) { answer = to_string(why); });
  CHECK_THAT(answer, ContainsSubstring("node 'b' is down"));
  CHECK(next_down(self) == caf::exit_reason::remote_link_unreachable);
  REQUIRE(eventually([&] { return far.get() != nullptr; }));
  CHECK(order(far, "again") == "again!");
}

TEST_CASE_METHOD(two_nodes, "a child on another node starts, fails and stops by its supervisor's rules",
                 "[cluster]") {
  REQUIRE(a->offer("servant", start_servant));
  REQUIRE(b->offer("servant", start_servant));
  CHECK_THAT(why_not(b->offer("servant", start_servant)), ContainsSubstring("already"));
  REQUIRE(b->offer("broken", [](caf::actor_system&) -> caf::actor { throw std::runtime_error{"no fuel"}; }));
  const auto staff = a->supervise(group("staff", strategy::one_for_all)
                                      .intensity(10, 60s)
                                      .with(child("near", on_node{"a", "servant"}))
                                      .with(child("far", on_node{"b", "servant"})))
                         .value();
  const auto comes_to = [&](child_state state, std::uint32_t restarts) {
    return eventually([&] {
      const auto now = a->tree().show("/user/staff/far").value();
      return now.state == state && now.restarts == restarts;
    });
  };
  CHECK_THAT(why_not(staff.start(child("bad", on_node{"b", "broken"}))), ContainsSubstring("no fuel"));
  const auto far = staff.find("far").value();
  CHECK(order(far, "fail") == "fail!");
  REQUIRE(comes_to(child_state::running, 1));
  CHECK(order(staff.find("near").value(), "fail") == "fail!");
  REQUIRE(comes_to(child_state::running, 2));
  REQUIRE(a->tree().kill("/user/staff/far"));
  REQUIRE(comes_to(child_state::running, 3));
  CHECK(ask(a->tree().find("/user/staff/far"), std::string{"hello"}) == "hello!");

  REQUIRE(staff.stop("far"));
  CHECK(eventually([&] { return b->tree().show("/guests").value().children == 0; }));
  REQUIRE(staff.restart("far"));
  REQUIRE(comes_to(child_state::running, 3));
  b->stop();
  REQUIRE(comes_to(child_state::starting, 3));
  CHECK(!far.get());
  CHECK(staff.stop());
}

TEST_CASE("a node alone refuses what needs a cluster, and a message of other types is not read",
          "[cluster]") {
  const scratch_directory directory;
  const auto alone = node::start({.data_directory = directory.path(),
                                  .map_size = std::uint64_t{256} << 20U,
                                  .passwords = {1, 8192},
                                  .log = [](auto, const auto&) {}})
                         .value();
  CHECK_THAT(why_not(alone->offer("servant", start_servant)), ContainsSubstring("not in a cluster"));
  CHECK_THAT(why_not(alone->supervise(group("staff").with(child("far", on_node{"b", "servant"})))),
             ContainsSubstring("not in a cluster"));

  capnp::MallocMessageBuilder builder;
  auto content = builder.initRoot<wire::PlainContent>();
  cluster::packed_message::of(caf::make_message(7)).value().write(content);
  CHECK(cluster::packed_message::read(content).value().get_as<int>(0) == 7);
  content.setTypes(cluster::as_data("shop::order"));
  CHECK_THAT(why_not(cluster::packed_message::read(content)), ContainsSubstring("in both programs"));
}

}  // namespace cluster_test
