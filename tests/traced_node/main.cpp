// A program that embeds a node, exports its spans, and also prints each span that `on_span` reports. Never installed.
//
// "order/ID" takes Place and sends Bill to "billing/ID", which starts the activity "card" and publishes its result to the queue
// "receipts". The workflow "booking" asks "show/s7", calls "card", sleeps, and asks again.
//
// It takes these options of posthornd: --amqp, --http, --data-dir and --otlp-endpoint.
#include "posthorn/listen.hpp"
#include "posthorn/workflow_kind.hpp"
#include "tests/traced_node/traced.capnp.h"

#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <map>
#include <string>

namespace {

using namespace std::chrono_literals;
using namespace traced;
using turn = posthorn::turn<Count>;

void on_place(turn& t, Place::Reader order) {
  if (order.getCents() == 0) return t.reject("the order is empty");
  t.send<Bill>("billing/" + std::string{t.id()}, [&](auto bill) { bill.setCents(order.getCents()); });
}

void on_bill(turn& t, Bill::Reader bill) {
  t.start<Charge>("card", [&](auto charge) { charge.setCents(bill.getCents()); });
}

void on_charged(turn& t, Charged::Reader paid) {
  t.publish_json<Charged>("", "receipts", [&](auto receipt) { receipt.setCents(paid.getCents()); });
}

void on_hold(turn& t, Hold::Reader) {
  t.reply<Held>([](auto held) { held.setSeats(1); });
}

void on_confirm(turn& t, Confirm::Reader) {
  t.reply<Held>([](auto held) { held.setSeats(1); });
}

posthorn::flow<Ticket> book(posthorn::workflow& w, Book::Reader wish) {
  const auto cents = wish.getCents();
  const auto one_seat = [](auto request) { request.setSeats(1); };
  const auto price = [cents](auto to) { to.setCents(cents); };
  auto held = co_await w.ask<Hold, Held>("show/s7", 1min, one_seat);
  if (!held) co_return w.fail("no seat");
  auto paid = co_await w.call<Charge, Charged>("card", price);
  if (!paid) co_return w.fail("not paid");
  co_await w.sleep(10ms);
  auto confirmed = co_await w.ask<Confirm, Held>("show/s7", 1min, one_seat);
  if (!confirmed) co_return w.fail("not confirmed");
  co_return [cents](Ticket::Builder ticket) { ticket.setCents(cents); };
}

posthorn::result<void> add_kinds(posthorn::node& node) {
  const posthorn::activity<Charge, Charged> card{
      "card", [](auto&, auto charge, auto out) { out.setCents(charge.getCents()); }};
  if (auto declared = node.declare_queue("receipts"); !declared) return declared;
  if (auto added = node.add(card); !added) return added;
  auto added = node.add(posthorn::durable<Count>("order").on<Place>(on_place),
                        posthorn::durable<Count>("billing").on<Bill>(on_bill).on<Charged>(on_charged),
                        posthorn::durable<Count>("show").on<Hold>(on_hold).on<Confirm>(on_confirm));
  if (!added) return added;
  return node.add(posthorn::workflow_kind<Book, Ticket>("booking", book));
}

std::uint16_t port_in(const std::string& address) {
  return static_cast<std::uint16_t>(std::stoi(address.substr(address.rfind(':') + 1)));
}

int fail(const posthorn::error& why) {
  std::fprintf(stderr, "traced_node: %s\n", why.text.c_str());
  return EXIT_FAILURE;
}

}  // namespace

int main(int argc, char** argv) {
  std::map<std::string, std::string> options;
  for (int i = 1; i + 1 < argc; i += 2) options[argv[i]] = argv[i + 1];
  sigset_t until;
  sigemptyset(&until);
  sigaddset(&until, SIGTERM);
  pthread_sigmask(SIG_BLOCK, &until, nullptr);

  auto node = posthorn::node::start(
      {.node_name = "shop-1",
       .data_directory = options["--data-dir"],
       .otlp = {.endpoint = options["--otlp-endpoint"], .service_name = "shop", .interval = 20ms}});
  if (!node) return fail(node.error());
  (*node)->on_span([](const posthorn::trace_span& span) {
    std::fprintf(stderr, "span: %s %s %s\n", span.trace_id.c_str(), span.span_id.c_str(), span.name.c_str());
  });
  if (const auto added = add_kinds(**node); !added) return fail(added.error());
  posthorn::amqp_settings amqp_settings;
  amqp_settings.host = "127.0.0.1";
  amqp_settings.port = port_in(options["--amqp"]);
  const auto amqp = posthorn::listen_for_amqp(**node, amqp_settings);
  if (!amqp) return fail(amqp.error());
  const auto http = posthorn::listen_for_http(
      **node, {.host = "127.0.0.1", .port = port_in(options["--http"])}, amqp->get());
  if (!http) return fail(http.error());

  int signal = 0;
  sigwait(&until, &signal);
  (*amqp)->stop(1s);
  return EXIT_SUCCESS;
}
