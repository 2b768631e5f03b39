// A booking saga as one function. Its payments are made by pay.py, and book.js calls it over HTTP.
#include "booking.capnp.h"
#include "examples/short_arguments.hpp"

#include <posthorn/posthorn.hpp>

#include <cstdint>
#include <iostream>
#include <string>

namespace {

using namespace booking;
using namespace std::chrono_literals;

constexpr posthorn::workflow_handle<Ticket(Book), void(Cancel)> bookings{"booking"};
constexpr posthorn::actor_handle<Held(Hold), void(Release)> seat{"seat"};
constexpr posthorn::activity_handle<Charged(Charge)> card{"card"};

posthorn::flow<Ticket> book(posthorn::workflow& w, Book::Reader wish) {
  const auto place = seat[wish.getSeat()];
  const auto by_me = [&](auto message) { message.setBy(w.self()); };
  const auto held = co_await w.ask<Hold>(place, 30s, by_me).undo<Release>(place, by_me);
  if (!held || !held->getIsYours()) co_return w.fail("the seat is taken");

  const auto cents = static_cast<int>(wish.getCents());
  const auto charge = [&](int amount) {
    return [&w, amount](Charge::Builder message) {
      message.setCents(amount);
      message.setBooking(w.self());
    };
  };
  const auto paid = co_await w.call(card, charge(cents)).undo(card, charge(-cents));
  if (!paid) co_return w.fail(paid.reason());

  // The customer has a second to change their mind. It could as well be a month.
  if (co_await w.any(w.signal<Cancel>(), w.sleep(1s)) == 0) co_return w.fail("the customer has cancelled");
  co_return [&](Ticket::Builder ticket) {
    ticket.setSeat(wish.getSeat());
    ticket.setReceipt(paid->getReceipt());
  };
}

auto seats() {
  return posthorn::durable<Seat>(seat)
      .on<Hold>([](posthorn::turn<Seat>& turn, Hold::Reader hold) {
        const bool is_free = !turn.state().hasHolder();
        if (is_free) turn.state().setHolder(hold.getBy());
        turn.reply<Held>([&](auto held) { held.setIsYours(is_free); });
      })
      .on<Release>([](posthorn::turn<Seat>& turn, Release::Reader release) {
        if (turn.state().asReader().getHolder() == release.getBy()) turn.forget();
      });
}

posthorn::service tickets(std::uint32_t card_attempts) {
  return posthorn::service("tickets").with(
      posthorn::workflow_kind(bookings, book), seats(),
      posthorn::activity(card).by_workers().retry({.attempts_max = card_attempts, .first_delay = 1s}));
}

}  // namespace

int main(int argc, char** argv) {
  std::uint32_t attempts = 5;
  const posthorn::run_options options{
      .settings = {posthorn::app_setting("card_attempts", attempts, "attempts of a payment").between(1, 100)},
      .defaults = {{"node.data_dir", "booking-data"},
                   {"amqp.listen", "127.0.0.1:5672"},
                   {"http.listen", "127.0.0.1:15672"}},
      .on_ready = [](posthorn::node_ports) { std::cout << "bookings are open" << std::endl; }};
  const auto make_service = [&] { return tickets(attempts); };
  return example::run(argc, argv, {"--data-dir=", "--amqp=127.0.0.1:", "--http=127.0.0.1:"}, make_service,
                      options);
}
