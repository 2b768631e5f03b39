// The C++ service of the table of failures, as a node or with `--worker`. Each attempt connects to the bank of
// tests/e2e/workers/attempt_bank.py, and follows its commands.
#include "tests/attempt_service/payment.capnp.h"

#include <posthorn/posthorn.hpp>

#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <condition_variable>
#include <csignal>
#include <mutex>
#include <stdexcept>

namespace {

using std::chrono::milliseconds;

class bank_connection {
public:
  explicit bank_connection(std::uint16_t port) : socket_{::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)} {
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_port = htons(port);
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    // After a failure, the first `ask` throws.
    (void)::connect(socket_, reinterpret_cast<const sockaddr*>(&address), sizeof address);
  }
  bank_connection(const bank_connection&) = delete;
  bank_connection& operator=(const bank_connection&) = delete;
  ~bank_connection() { ::close(socket_); }

  // Sends a line, and returns the next command.
  [[nodiscard]] std::string ask(std::string line) const {
    line += '\n';
    (void)::send(socket_, line.data(), line.size(), MSG_NOSIGNAL);
    std::string command;
    for (char next = 0; ::read(socket_, &next, 1) == 1; command += next)
      if (next == '\n') return command;
    throw std::runtime_error{"the bank has closed the connection"};
  }

private:
  int socket_;
};

void wait_for_stop(const std::stop_token& stop) {
  std::mutex mutex;
  std::unique_lock lock{mutex};
  std::condition_variable_any{}.wait(lock, stop, [] { return false; });
}

void charge_at(posthorn::activity_call& call, std::uint16_t port, Receipt::Builder receipt) {
  const bank_connection bank{port};
  const auto key = call.idempotency_key();
  auto command =
      bank.ask("call\t" + key + '\t' + std::to_string(call.attempts()) + '\t' + call.last_progress());
  for (; command != "return"; command = bank.ask(command + '\t' + key)) {
    if (command == "heartbeat") call.heartbeat("half");
    if (command == "await_stop") wait_for_stop(call.stop_token());
    if (command == "crash") (void)std::raise(SIGKILL);
    if (command == "reject") throw posthorn::permanent_failure{"declined"};
    if (command == "throw") throw std::runtime_error{"given up"};
  }
  receipt.setKey(key);
}

void charge(posthorn::activity_call& call, Payment::Reader payment, Receipt::Builder receipt) {
  charge_at(call, payment.getBank(), receipt);
}

void undo_charge(posthorn::activity_call& call, std::uint16_t port) {
  (void)bank_connection{port}.ask("undo\t" + call.step_key());
}

void refund(posthorn::activity_call& /*unused*/, Payment::Reader payment, Receipt::Builder /*unused*/) {
  (void)bank_connection{payment.getBank()}.ask("undo\t");
}

posthorn::flow<Receipt> pay(posthorn::workflow& w, Order::Reader order) {
  const auto fill = [order](Payment::Builder payment) { payment.setBank(order.getBank()); };
  const bool is_local = order.getCarrier() == "step";
  auto step = is_local ? w.step<Receipt>("charge", &charge_at, order.getBank())
                       : w.call<Payment, Receipt>(order.getCarrier() == "amqp" ? "till" : "charge", fill);
  step = step.retry({.attempts_max = order.getAttempts()});
  if (order.getUndo())
    step = is_local ? step.undo(&undo_charge, order.getBank()) : step.undo_by<Payment>("refund", fill);
  if (order.getTimeout() != 0) step = step.timeout(milliseconds{order.getTimeout()});
  if (order.getHeartbeat() != 0) step = step.heartbeat_timeout(milliseconds{order.getHeartbeat()});
  auto receipt = co_await step;
  if (!receipt) co_return w.fail("the code saw: " + receipt.reason());
  co_return receipt;
}

}  // namespace

int main(int argc, char** argv) {
  return posthorn::run(argc, argv,
                       posthorn::service("payments")
                           .shards(1)
                           .with(posthorn::workflow_kind<Order, Receipt>("pay", pay),
                                 posthorn::activity<Payment, Receipt>("charge", charge).at_once(3),
                                 posthorn::activity<Payment, Receipt>("till").by_workers(),
                                 posthorn::activity<Payment, Receipt>("refund", refund)));
}
