// Each record of a Kafka topic is one turn of the account that its key names. See README.md.
#include "payments.capnp.h"

#include <posthorn/amqp.hpp>
#include <posthorn/kafka.hpp>
#include <posthorn/slim/http.hpp>

#include <csignal>
#include <cstdint>
#include <cstdlib>
#include <iostream>
#include <string>
#include <string_view>

namespace {

using payments::Account;
using payments::Payment;

// The new state and the published record are committed together, so a crash neither loses nor repeats either.
void on_payment(posthorn::turn<Account>& t, Payment::Reader payment) {
  auto account = t.state();
  account.setPayments(account.getPayments() + 1);
  account.setBalance(account.getBalance() + payment.getCents());
  t.publish_json<Account>("balances", std::string{t.id()}, [&](Account::Builder out) {
    out.setPayments(account.getPayments());
    out.setBalance(account.getBalance());
  });
}

int fail(const posthorn::error& reason) {
  std::cerr << "payments: " << reason.text << '\n';
  return EXIT_FAILURE;
}

}  // namespace

int main(int argc, char** argv) {
  if (argc > 1 && argv[1][0] == '-') {
    std::cout << "usage: payments [DIRECTORY [KAFKA-PORT [HTTP-PORT]]]\n";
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
      posthorn::node::start({.data_directory = argc > 1 ? argv[1] : "payments-data", .strict_sends = true});
  if (!node) return fail(node.error());
  const auto added = (*node)->add(posthorn::durable<Account>("account").on<Payment>(on_payment).shards(8));
  if (!added) return fail(added.error());

  posthorn::amqp_settings settings;
  settings.host = "127.0.0.1";
  settings.port = 0;  // This example has no AMQP clients, so any free port will do.
  settings.protocols = {posthorn::kafka_protocol({.port = port(2, 9092)})};
  const auto server = posthorn::listen_for_amqp(**node, settings);
  if (!server) return fail(server.error());
  const auto http =
      posthorn::listen_for_http(**node, {.host = "127.0.0.1", .port = port(3, 15672)}, server->get());
  if (!http) return fail(http.error());
  std::cout << "accounts are open" << std::endl;

  int signal = 0;
  sigwait(&until, &signal);
  return EXIT_SUCCESS;
}
