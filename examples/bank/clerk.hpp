// Opens the accounts, gives the orders and checks the books, through a posthorn::node or a posthorn::service_client.
#pragma once

#include "examples/bank/accounts.hpp"

#include <posthorn/posthorn.hpp>

#include <CLI/CLI.hpp>

#include <atomic>
#include <chrono>
#include <csignal>
#include <cstdint>
#include <cstdio>
#include <deque>
#include <future>
#include <set>
#include <string>
#include <thread>
#include <vector>

namespace bank_example {

using namespace std::chrono_literals;

inline constexpr auto reply_within = 30s;

struct clerk_settings {
  std::uint32_t accounts = 1000, clients = 4;
  std::uint64_t transfers = 10'000;  // of each client; 0: until SIGTERM
  std::int64_t opening_balance = 100;
  std::uint64_t seed = 1;
  std::vector<std::uint64_t> resume;  // the number of each client's first order
  std::size_t window = 16;            // orders of a client that wait for their confirmation
  unsigned pause = 0;                 // milliseconds after each order
  unsigned settle_within = 60;        // seconds
  bool check = false;
};

inline void add_options(CLI::App& app, clerk_settings& s) {
  app.add_option("--accounts", s.accounts)->capture_default_str();
  app.add_option("--opening-balance", s.opening_balance)->capture_default_str();
  app.add_option("--clients", s.clients, "who give orders at the same time; 0: nobody")
      ->capture_default_str();
  app.add_option("--transfers", s.transfers, "of each client; 0: until SIGTERM")->capture_default_str();
  app.add_option("--seed", s.seed, "decides all orders")->capture_default_str();
  app.add_option("--resume", s.resume, "number of each client's first order, separated by commas")
      ->delimiter(',');
  app.add_option("--window", s.window, "orders of a client that wait for confirmation")
      ->capture_default_str();
  app.add_option("--pause", s.pause, "milliseconds that a client waits after each order");
  app.add_flag("--check", s.check, "wait until everything has settled, and print all accounts and their sum");
  app.add_option("--settle-within", s.settle_within, "seconds until --check gives up")->capture_default_str();
}

inline std::atomic<bool> asked_to_end{false};

inline void end_on_signals() {
  std::signal(SIGTERM, [](int) { asked_to_end = true; });
  std::signal(SIGINT, [](int) { asked_to_end = true; });
}

// An outsider may rely on each line of stdout, whatever happens to this process afterwards. Any thread may say a line.
inline void say(const std::string& line) {
  std::fputs(line.c_str(), stdout);
  std::fflush(stdout);
}

// A node and a client have different names for the same two calls. The future is ready when the message is durable.
template <class Message, class Fill>
auto send_later(posthorn::node& node, const account_address& to, Fill fill) {
  return node.send<Message>(to, fill);
}
template <class Message, class Fill>
auto send_later(const posthorn::service_client& client, const account_address& to, Fill fill) {
  return client.send_later<Message>(to, fill);
}

// Waits for the reply, and passes its reader to `use`.
template <class Message, class Fill, class Use>
posthorn::result<void> call(posthorn::node& node, const account_address& to, Fill fill, Use use) {
  const auto reply = node.ask<Message>(to, reply_within, fill);
  if (!reply) return reply.error();
  use((*reply)->get());
  return {};
}
template <class Message, class Fill, class Use>
posthorn::result<void> call(const posthorn::service_client& client, const account_address& to, Fill fill,
                            Use use) {
  const auto reply = client.call<Message>(to, fill, {.within = reply_within});
  if (!reply) return reply.error();
  use(*reply);
  return {};
}

template <class Way>
class clerk {
public:
  clerk(const clerk_settings& s, Way& way) : s_{s}, way_{way} {}

  bool open_accounts() {
    std::deque<std::future<posthorn::result<void>>> sent;
    for (std::uint32_t a = 0; a < s_.accounts || !sent.empty();) {
      if (a < s_.accounts && sent.size() < 1000) {
        sent.push_back(
            send_later<bank::Open>(way_, account(a++), [&](auto m) { m.setBalance(s_.opening_balance); }));
        continue;
      }
      if (auto done = sent.front().get(); !done) return fail(done.error().text);
      sent.pop_front();
    }
    say("ready\n");
    return true;
  }

  bool give_all_orders() {
    std::vector<std::jthread> clients;
    for (std::uint32_t c = 0; c < s_.clients; ++c) clients.emplace_back([this, c] { give_orders(c); });
    clients.clear();  // waits for them
    return !failed_;
  }

  // Everything has settled when as many transfers have come in as have left. No orders are given any more, and an
  // inquiry stands behind all orders in its account's mailbox, so what has left is final in the first answers already.
  int check() {
    const auto until = std::chrono::steady_clock::now() + std::chrono::seconds{s_.settle_within};
    for (;;) {
      std::vector<entry> entries(s_.accounts);
      std::atomic<std::uint32_t> next{0};
      std::vector<std::jthread> askers(8);
      for (auto& each : askers) {
        each = std::jthread{[&] {
          for (std::uint32_t a = next++; a < s_.accounts && !failed_; a = next++) {
            const auto keep = [&](bank::Statement::Reader reply) {
              entries[a] = entry_of(a, reply.getAccount());
            };
            const auto done = call<bank::Inquiry>(
                way_, account(a), [](auto) {}, keep);
            if (!done) return (void)fail(done.error().text);
          }
        }};
      }
      askers.clear();  // waits for them
      if (failed_) return 1;
      std::int64_t sum = 0;
      std::uint64_t sent = 0, received = 0;
      for (const auto& one : entries) {
        sum += one.balance;
        sent += one.sent;
        received += one.received;
      }
      const bool in_time = std::chrono::steady_clock::now() < until;
      if (sent != received && in_time) continue;
      for (const auto& one : entries) say(one.line);
      say("sum " + std::to_string(sum) + " sent " + std::to_string(sent) + " received " +
          std::to_string(received) + "\n");
      return sent == received ? 0 : 3;
    }
  }

private:
  bool fail(const std::string& why) {
    say("failed " + why + "\n");
    failed_ = true;
    return false;
  }

  // An order follows from its client and number alone, so that it can be given again after a crash.
  struct order {
    std::uint32_t from, to;
    std::int64_t amount;
  };
  [[nodiscard]] order order_of(std::uint32_t client, std::uint64_t number) const {
    const auto chance = mix(mix(s_.seed + client) + number);
    return {static_cast<std::uint32_t>(chance % s_.accounts),
            static_cast<std::uint32_t>((chance >> 24) % s_.accounts),
            static_cast<std::int64_t>((chance >> 56) % 50)};
  }

  // An account takes an order with a lower number for an old one, so none may overtake another of its client on the way there.
  void give_orders(std::uint32_t client) {
    const auto first = client < s_.resume.size() ? s_.resume[client] : 1;
    std::deque<std::future<posthorn::result<void>>> waiting;
    std::set<std::uint32_t> busy_accounts;
    auto confirmed = first;
    const auto wait_for_one = [&] {
      if (auto done = waiting.front().get(); !done) return fail(done.error().text);
      waiting.pop_front();
      busy_accounts.erase(order_of(client, confirmed).from);
      say("confirmed " + std::to_string(client) + " " + std::to_string(confirmed++) + "\n");
      return true;
    };
    for (auto n = first; (s_.transfers == 0 || n < first + s_.transfers) && !asked_to_end && !failed_; ++n) {
      if (split_turn) {
        if (!debit_then_deposit(client, n)) return;
        continue;
      }
      const auto o = order_of(client, n);
      while (waiting.size() >= s_.window || busy_accounts.contains(o.from)) {
        if (!wait_for_one()) return;
      }
      busy_accounts.insert(o.from);
      waiting.push_back(
          send_later<bank::Transfer>(way_, account(o.from), [&](auto m) { fill(m, client, n, o); }));
      std::this_thread::sleep_for(std::chrono::milliseconds{s_.pause});
    }
    while (!waiting.empty()) {
      if (!wait_for_one()) return;
    }
  }
  static void fill(bank::Transfer::Builder m, std::uint32_t client, std::uint64_t number, const order& o) {
    m.setClient(client);
    m.setNumber(number);
    m.setTo(o.to);
    m.setAmount(o.amount);
  }

  // Durable turns are there to prevent this.
  bool debit_then_deposit(std::uint32_t client, std::uint64_t number) {
    const auto o = order_of(client, number);
    bool is_accepted = false;
    const auto debited = call<bank::Transfer>(
        way_, account(o.from), [&](auto m) { fill(m, client, number, o); },
        [&](bank::Receipt::Reader receipt) { is_accepted = receipt.getAccepted(); });
    if (!debited) return fail(debited.error().text);
    say("confirmed " + std::to_string(client) + " " + std::to_string(number) + "\n");
    if (!is_accepted) return true;
    auto sent = send_later<bank::Deposit>(way_, account(o.to), [&](auto m) {
      m.setClient(client);
      m.setNumber(number);
      m.setAmount(o.amount);
    });
    if (auto done = sent.get(); !done) return fail(done.error().text);
    return true;
  }

  // One account in the audit.
  struct entry {
    std::int64_t balance = 0;
    std::uint64_t sent = 0, received = 0;
    std::string line;
  };
  static entry entry_of(std::uint32_t number, bank::Account::Reader a) {
    std::string line = "account " + std::to_string(number);
    for (const auto value : {a.getSent(), a.getReceived(), a.getRefused(), a.getRepeated(), a.getSentMark(),
                             a.getReceivedMark(), a.getRefusedMark()}) {
      line += " " + std::to_string(value);
    }
    line += " " + std::to_string(a.getBalance());
    for (const auto last : a.getLastOrders()) line += " " + std::to_string(last);
    return {a.getBalance(), a.getSent(), a.getReceived(), line + "\n"};
  }

  const clerk_settings& s_;
  Way& way_;
  std::atomic<bool> failed_{false};
};

}  // namespace bank_example
