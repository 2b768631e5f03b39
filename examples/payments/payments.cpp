// Each record of a Kafka topic is one turn of the account that its key names. See README.md.
#include "payments.capnp.h"

#include <posthorn/slim/run.hpp>

#include <string>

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

}  // namespace

int main(int argc, char** argv) {
  const auto accounts = posthorn::durable<Account>("account").on<Payment>(on_payment);
  return posthorn::run(argc, argv, posthorn::service("payments").shards(8).with(accounts),
                       {.defaults = {{"node.data_dir", "payments-data"},
                                     {"access.strict_sends", "true"},
                                     {"kafka.listen", "127.0.0.1:9092"}}});
}
