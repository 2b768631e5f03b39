// A shop with a node in it, for the dashboard's tests: its orders fail when they are told to charge a negative amount, and three
// workers stand in a group of which all start again when one fails.
//
//   dashboard_shop DIR HTTP_PORT AMQP_PORT ORDERS    prints "ready" when all orders are there, and ends with its standard input
//
// With SHOP_HAS_CARTS in its environment it has a second kind, which uses events, reminders, timers and answers.
#include "shop.capnp.h"

#include <posthorn/events.hpp>
#include <posthorn/listen.hpp>
#include <posthorn/node.hpp>
#include <posthorn/supervision.hpp>

#include <caf/all.hpp>

#include <chrono>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <iostream>
#include <stdexcept>
#include <string>
#include <type_traits>
#include <utility>

namespace {

using namespace std::chrono_literals;

template <class Result>
auto must(Result&& done) {
  if (!done) {
    std::cerr << "dashboard_shop: " << done.error().text << '\n';
    std::exit(EXIT_FAILURE);
  }
  if constexpr (!std::is_void_v<std::decay_t<decltype(*done)>>) return std::move(*done);
}

void on_charge(posthorn::turn<shop::Order>& turn, shop::Charge::Reader charge) {
  if (charge.getAmount() < 0)
    throw std::runtime_error{"amount is negative: " + std::to_string(charge.getAmount())};
  turn.state().setPaid(turn.state().getPaid() + charge.getAmount());
  turn.state().setStatus("paid");
}

void on_put(posthorn::turn<shop::Cart>& turn, shop::Put::Reader put) {
  turn.record<shop::Put>([put](auto event) {
    event.setArticle(put.getArticle());
    event.setPieces(put.getPieces());
    event.setGift(put.getGift());
    event.setSize(put.getSize());
    event.setPrice(put.getPrice());
    event.setNotes(put.getNotes());
    if (put.isShipTo()) event.setShipTo(put.getShipTo());
  });
  const auto late = [](auto check_out) { check_out.setOrder("order/late"); };
  turn.remind<shop::CheckOut>("abandoned", 24h, late);
  turn.every<shop::CheckOut>("hourly", 1h, late);
  turn.reply<shop::Cart>([&turn](auto cart) {
    cart.setPieces(turn.state().getPieces());
    cart.setCents(turn.state().getCents());
  });
}

void on_check_out(posthorn::turn<shop::Cart>& turn, shop::CheckOut::Reader check_out) {
  turn.cancel_reminder("abandoned");
  turn.cancel_timer("hourly");
  turn.send<shop::Charge>(check_out.getOrder().cStr(),
                          [&turn](auto charge) { charge.setAmount(turn.state().getCents()); });
}

posthorn::durable<shop::Cart> carts() {
  return posthorn::durable<shop::Cart>("cart")
      .snapshot_every(10)
      .on<shop::Put>(on_put)
      .on<shop::CheckOut>(on_check_out)
      .on_event<shop::Put>([](shop::Cart::Builder cart, shop::Put::Reader put) {
        cart.setPieces(cart.getPieces() + put.getPieces());
        cart.setCents(cart.getCents() + put.getPieces() * put.getPrice().getCents());
      });
}

caf::behavior idle() {
  return {[](int) {}};
}

posthorn::child worker(const char* name) {
  return posthorn::child(name, [](caf::actor_system& system) { return system.spawn(idle); });
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 5) {
    std::cerr << "usage: dashboard_shop DIR HTTP_PORT AMQP_PORT ORDERS\n";
    return 2;
  }
  const auto port = [&](int index) { return static_cast<std::uint16_t>(std::stoul(argv[index])); };
  const auto node = must(posthorn::node::start({.data_directory = argv[1]}));
  must(node->add(
      posthorn::durable<shop::Order>("order").on<shop::Charge>(on_charge).idle_after(std::chrono::hours{1})));
  if (std::getenv("SHOP_HAS_CARTS") != nullptr) must(node->add(carts()));
  const auto workers = must(node->supervise(posthorn::group("workers", posthorn::strategy::one_for_all)
                                                .intensity(5, 10s)
                                                .with(worker("parser"))
                                                .with(worker("writer"))
                                                .with(worker("mailer"))));
  const auto amqp = must(posthorn::listen_for_amqp(*node, {.host = "127.0.0.1", .port = port(3)}));
  const auto http =
      must(posthorn::listen_for_http(*node, {.host = "127.0.0.1", .port = port(2)}, amqp.get()));
  const auto orders = std::stoul(argv[4]);
  for (unsigned long i = 0; i < orders; ++i) {
    auto sent =
        node->send<shop::Charge>("order/" + std::to_string(i), [](auto charge) { charge.setAmount(995); });
    if (i + 1 == orders) must(sent.get());
  }
  std::cout << "ready" << std::endl;
  std::cin.get();
}
