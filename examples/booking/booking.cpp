// A booking saga as one function. Its payments are made by pay.py, and book.js calls it over HTTP.
#include "booking.capnp.h"

#include <posthorn/amqp.hpp>
#include <posthorn/slim/deploy_check.hpp>
#include <posthorn/slim/http.hpp>
#include <posthorn/slim/workflow_kind.hpp>

#include <csignal>
#include <cstdlib>
#include <iostream>
#include <string>
#include <string_view>

namespace {

using namespace booking;
using namespace std::chrono_literals;

posthorn::flow<Ticket> book(posthorn::workflow& w, Book::Reader wish) {
  const auto seat = "seat/" + std::string{wish.getSeat()};
  const auto cents = static_cast<int>(wish.getCents());
  const auto by_me = [&](auto message) { message.setBy(w.self()); };

  w.on_failure<Release>(seat, by_me);
  const auto held = co_await w.ask<Hold, Held>(seat, 30s, by_me);
  if (!held || !held->getIsYours()) co_return w.fail("the seat is taken");

  const auto paid = co_await w.call<Charge, Charged>("card", [&](auto charge) { charge.setCents(cents); });
  if (!paid) co_return w.fail(paid.reason());
  w.on_failure<Charge>("card", [&](auto refund) { refund.setCents(-cents); });

  // The customer has a second to change their mind. It could as well be a month.
  if (co_await w.any(w.signal<Cancel>(), w.sleep(1s)) == 0) co_return w.fail("the customer has cancelled");
  co_return [&](Ticket::Builder ticket) {
    ticket.setSeat(wish.getSeat());
    ticket.setReceipt(paid->getReceipt());
  };
}

auto seats() {
  return posthorn::durable<Seat>("seat")
      .on<Hold>([](posthorn::turn<Seat>& turn, Hold::Reader hold) {
        const bool is_free = !turn.state().hasHolder();
        if (is_free) turn.state().setHolder(hold.getBy());
        turn.reply<Held>([&](auto held) { held.setIsYours(is_free); });
      })
      .on<Release>([](posthorn::turn<Seat>& turn, Release::Reader release) {
        if (turn.state().asReader().getHolder() == release.getBy()) turn.forget();
      });
}

int fail(const posthorn::error& why) {
  std::cerr << "booking: " << why.text << '\n';
  return EXIT_FAILURE;
}

}  // namespace

int main(int argc, char** argv) {
  const auto bookings = posthorn::workflow_kind<Book, Ticket>("booking", book);
  if (argc == 3 && std::string_view{argv[1]} == "--check") {
    const auto report = posthorn::check_runs(argv[2], bookings);
    std::cout << report.text();
    return report.passed() ? EXIT_SUCCESS : EXIT_FAILURE;
  }
  if (argc > 1 && argv[1][0] == '-') {
    std::cout << "usage: booking [DIRECTORY [AMQP-PORT [HTTP-PORT]]]\n       booking --check URL-OR-FILE\n";
    return std::string_view{argv[1]} == "--help" ? 0 : 2;
  }
  const auto port = [&](int at, int usual) {
    return static_cast<std::uint16_t>(argc > at ? std::atoi(argv[at]) : usual);
  };
  sigset_t until;
  sigemptyset(&until);
  sigaddset(&until, SIGINT);
  sigaddset(&until, SIGTERM);
  pthread_sigmask(SIG_BLOCK, &until, nullptr);

  const auto node =
      posthorn::node::start({.data_directory = argc > 1 ? argv[1] : "booking-data", .strict_sends = true});
  if (!node) return fail(node.error());
  const auto added = (*node)->add(
      posthorn::service("tickets").with(bookings, seats(),
                                        posthorn::activity<Charge, Charged>("card").by_workers().retry(
                                            {.attempts_max = 5, .first_delay = 1s})));
  if (!added) return fail(added.error());
  posthorn::amqp_settings settings;
  settings.host = "127.0.0.1";
  settings.port = port(2, 5672);
  const auto amqp = posthorn::listen_for_amqp(**node, settings);
  if (!amqp) return fail(amqp.error());
  const auto http =
      posthorn::listen_for_http(**node, {.host = "127.0.0.1", .port = port(3, 15672)}, amqp->get());
  if (!http) return fail(http.error());
  std::cout << "bookings are open" << std::endl;

  int signal = 0;
  sigwait(&until, &signal);
  return EXIT_SUCCESS;
}
