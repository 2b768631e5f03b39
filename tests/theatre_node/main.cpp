// posthornd with the kinds that tests/e2e/network/applications.py calls over HTTP. Never installed.
#include "broker/broker.hpp"
#include "durable/actor_registry.hpp"
#include "node/daemon.hpp"
#include "posthorn/activity.hpp"
#include "posthorn/durable.hpp"
#include "posthorn/workflow_kind.hpp"
#include "tests/theatre_node/theatre.capnp.h"

#include <chrono>
#include <cstdlib>
#include <fstream>
#include <stdexcept>
#include <string>
#include <thread>

namespace theatre {
namespace {

using counter_turn = posthorn::turn<Counter>;

void add_to_counter(counter_turn& t, Add::Reader add) {
  if (t.state().getClosed()) return t.reject("the counter is closed");
  t.state().setCount(t.state().getCount() + add.getAmount());
  t.reply<Count>([&](Count::Builder out) {
    out.setCount(t.state().getCount());
    if (add.hasDetails()) out.setDetails(add.getDetails());
  });
}

posthorn::durable<Counter> counter() {
  const auto count_of = [](counter_turn& t) {
    return [&t](Count::Builder out) { out.setCount(t.state().getCount()); };
  };
  return posthorn::durable<Counter>("counter")
      .shards(4)
      .on<Add>(add_to_counter)
      .on<Reset>([](counter_turn& t, Reset::Reader) { t.state().setCount(0); })
      .on<Close>([](counter_turn& t, Close::Reader close) { t.state().setClosed(close.getClosed()); })
      .on<Await>([](counter_turn& t, Await::Reader) { t.state().setWaiting(t.defer()); })
      .on<Release>([count_of](counter_turn& t, Release::Reader) {
        t.reply<Count>(t.state().getWaiting(), count_of(t));
      })
      .on<Announce>([count_of](counter_turn& t, Announce::Reader) {
        t.publish_json<Count>("", "announced", count_of(t));
      })
      .query<Look, Count>([](auto seen, auto, auto out) { out.setCount(seen.state().getCount()); });
}

posthorn::flow<Ticket> book(posthorn::workflow& w, Book::Reader wish) {
  const auto show = "counter/" + std::string{wish.getShow().cStr()};
  const auto fill = [&](Add::Builder add) { add.setAmount(wish.getSeats()); };
  auto held = co_await w.ask<Add, Count>(show, std::chrono::minutes{1}, fill);
  if (!held) co_return w.fail("no seat");
  w.on_failure<Reset>(show, [](Reset::Builder) {});
  auto confirmed = co_await w.signal<Confirm>();
  co_return [&](Ticket::Builder ticket) {
    ticket.setLastSeat(held->getCount());
    ticket.setConfirmedBy(confirmed->getBy());
  };
}

// AMQP workers serve its call. Its compensation adds 1 to counter/SHOW, which fails while that is closed.
posthorn::flow<> sell(posthorn::workflow& w, Book::Reader wish) {
  w.on_failure<Add>("counter/" + std::string{wish.getShow().cStr()});
  const auto paid = co_await w.call<Confirm, Count>("till", [&](auto call) { call.setBy(w.id()); });
  if (!paid) throw w.fail(paid.reason());
}

// The request names a file. The call obeys the word in it, and logs its attempts beside it.
void rehearse(posthorn::activity_call& call, Confirm::Reader wish, Confirm::Builder out) {
  const std::string path = wish.getBy();
  std::ofstream log{path + ".log", std::ios::app};
  log << "start " << call.attempts() << ' ' << call.last_progress() << std::endl;
  out.setBy(call.last_progress());
  for (; !call.stop_token().stop_requested(); std::this_thread::sleep_for(std::chrono::milliseconds{5})) {
    std::string word;
    std::ifstream{path} >> word;
    if (word == "done") return;
    if (word == "fail") throw std::runtime_error{"the rehearsal failed"};
    if (!word.empty()) call.heartbeat(word);
  }
  log << "stopped" << std::endl;
}

// Its actors never get past an Add, so their mailboxes fill up.
posthorn::durable<Counter> narrow() {
  return posthorn::durable<Counter>("narrow").mailbox_max(1).strict_order().on<Add>(
      [](counter_turn&, Add::Reader) { throw std::runtime_error{"it takes no number"}; });
}

posthorn::result<void> add_kinds(posthorn::broker& node) {
  auto all = posthorn::detail::collect(posthorn::workflow_kind<Book, Ticket>("booking", book).shards(2));
  if (all.failure) return *all.failure;
  // The test that sets this declares the workers' queue.
  if (std::getenv("THEATRE_SALES") != nullptr) {
    all = posthorn::detail::collect(
        posthorn::workflow_kind<Book>("sale", sell),
        posthorn::activity<Confirm, Count>("till").by_workers().time_limit(std::chrono::hours{1}));
  }
  if (std::getenv("THEATRE_REHEARSALS") != nullptr) {
    all = posthorn::detail::collect(
        posthorn::activity<Confirm, Confirm>("rehearsal", rehearse).at_once(2).retry({.attempts_max = 2}),
        posthorn::activity<Confirm, Count>("till").by_workers());
  }
  all.kinds.push_back(counter().kind());
  all.kinds.push_back(narrow().kind());
  return node.context().actors->add(std::move(all.kinds));
}

}  // namespace
}  // namespace theatre

int main(int argc, char** argv) {
  posthorn::fault_plan faults;
  if (std::getenv("THEATRE_SLOW_COMMITS") != nullptr) faults.commit_delay = std::chrono::milliseconds{1200};
  return posthorn::run_daemon(argc, argv, faults, theatre::add_kinds);
}
