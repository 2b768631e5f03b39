// posthornd with the booking service of the demo. It takes the same options.
#include "examples/demo/handles.hpp"

#include <posthorn/posthorn.hpp>

#include <stdexcept>
#include <string>
#include <thread>

namespace demo {
namespace {

using namespace std::chrono_literals;

constexpr int approval_limit = 20'000, card_limit = 50'000;

posthorn::flow<Ticket> book(posthorn::workflow& w, Book::Reader wish) {
  if (wish.getCents() < 0) throw std::logic_error{"the price is negative"};
  const auto seats = show[wish.getShow()];
  const auto held = co_await w.ask<Hold>(seats, 5min).undo<Release>(seats);
  if (!held) co_return w.fail(held.reason());

  if (wish.getCents() > approval_limit && wish.getCents() <= card_limit) {
    const auto approval = co_await w.signal<Approve>().within(10min);
    if (!approval) co_return w.fail("nobody approved the booking");
  }
  const auto paid = co_await w.call(card, [&](auto charge) { charge.setCents(wish.getCents()); });
  if (!paid) co_return w.fail(paid.reason());

  const auto ticket = [&](Ticket::Builder out) {
    out.setShow(wish.getShow());
    out.setSeat(held->getSeat());
    out.setReceipt(paid->getReceipt());
  };
  if (wish.hasCustomer()) {
    w.send<Credit>(customer[wish.getCustomer()],
                   [&](auto credit) { credit.setPoints(wish.getCents() / 100); });
  }
  if (wish.getAnnounce()) w.publish<Ticket>("tickets", "sold", ticket);
  co_return ticket;
}

auto shows() {
  using turn = posthorn::turn<Show>;
  return posthorn::durable<Show>(show)
      .on<Hold>([](turn& t, Hold::Reader) {
        t.state().setSold(t.state().getSold() + 1);
        t.state().setLastSeat(t.state().getLastSeat() + 1);
        t.reply<Held>([&](auto held) { held.setSeat(t.state().getLastSeat()); });
      })
      .on<Release>([](turn& t, Release::Reader) { t.state().setSold(t.state().getSold() - 1); });
}

auto customers() {
  using turn = posthorn::turn<Customer>;
  return posthorn::durable<Customer>(customer)
      .idle_after(1h)
      .on<Move>([](turn& t, Move::Reader move) { t.state().setCity(move.getCity()); })
      .on<Credit>([](turn& t, Credit::Reader credit) {
        if (credit.getPoints() < 0)
          throw std::invalid_argument{"cannot credit " + std::to_string(credit.getPoints()) + " points"};
        t.state().setPoints(t.state().getPoints() + credit.getPoints());
      })
      .index("city", [](auto state) { return std::string{state.getCity()}; });
}

// The provider is flaky: amounts that end in 13 cents need three attempts, and those that end in 99 never succeed.
void charge(posthorn::activity_call& call, Charge::Reader wish, Charged::Builder out) {
  std::this_thread::sleep_for(40ms);
  if (wish.getCents() > card_limit) throw posthorn::permanent_failure{"the card was declined"};
  if (wish.getCents() % 100 == 99 || (wish.getCents() % 100 == 13 && call.attempts() < 2))
    throw std::runtime_error{"the payment provider answered 503"};
  out.setReceipt("R" + std::to_string(std::hash<std::string>{}(call.idempotency_key()) % 1'000'000));
}

posthorn::service tickets() {
  return posthorn::service("tickets").shards(6).with(
      posthorn::workflow_kind(booking, book).retention(1h), shows(), customers(),
      posthorn::activity(card, charge).retry({.attempts_max = 5, .first_delay = 2s}));
}

}  // namespace
}  // namespace demo

int main(int argc, char** argv) { return posthorn::run(argc, argv, demo::tickets()); }
