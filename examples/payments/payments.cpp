// Each record of a Kafka topic is one turn of the account that its key names. See README.md.
#include "examples/short_arguments.hpp"
#include "payments.capnp.h"

#include <posthorn/posthorn.hpp>

#include <iostream>
#include <string>

namespace {

using payments::Account;
using payments::Payment;

constexpr posthorn::actor_handle<void(Payment)> accounts{"account"};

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

}  // namespace

int main(int argc, char** argv) {
  const auto kind = posthorn::durable<Account>(accounts).on<Payment>(on_payment);
  const posthorn::run_options options{
      .defaults = {{"node.data_dir", "payments-data"},
                   {"amqp.listen", "127.0.0.1:0"},
                   {"http.listen", "127.0.0.1:15672"},
                   {"kafka.listen", "127.0.0.1:9092"}},
      .on_ready = [](posthorn::node_ports) { std::cout << "accounts are open" << std::endl; }};
  return example::run(argc, argv, {"--data-dir=", "--kafka=127.0.0.1:", "--http=127.0.0.1:"},
                      posthorn::service("payments").shards(8).with(kind), options);
}
