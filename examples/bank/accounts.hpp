// The accounts of the bank are durable actors. Nothing here says on which node they are.
#pragma once

#include "bank.capnp.h"

#include <posthorn/posthorn.hpp>

#include <array>
#include <cstdint>
#include <string>
#include <vector>

namespace bank_example {

using account_turn = posthorn::turn<bank::Account>;

#ifdef BANK_FAULTS
// Wrong on purpose, see tests/e2e/interop/bank.py.
inline bool split_turn = false;  // the debit and the deposit are messages of a client, one after the other
#else
inline constexpr bool split_turn = false;
#endif

using account_handle = posthorn::actor_handle<void(bank::Open), bank::Receipt(bank::Transfer),
                                              void(bank::Deposit), bank::Statement(bank::Inquiry)>;
using account_address = posthorn::actor_address<account_handle>;

// The one kind of a standalone node.
inline constexpr account_handle whole_bank{"account"};

// On several nodes, each branch is a kind of its own, and the accounts are dealt out to them in turn.
inline constexpr std::array branches{account_handle{"north"}, account_handle{"south"},
                                     account_handle{"west"}};
inline bool has_branches = false;  // is set before the first actor runs

inline account_address account(std::uint32_t n) {
  return (has_branches ? branches[n % branches.size()] : whole_bank)[n];
}

inline std::uint64_t mix(std::uint64_t x) {  // splitmix64's last steps
  x = (x ^ (x >> 30)) * 0xbf58476d1ce4e5b9U;
  x = (x ^ (x >> 27)) * 0x94d049bb133111ebU;
  return x ^ (x >> 31);
}

// A transfer stands in the sums of the accounts as this number.
inline std::uint64_t mark_of(std::uint32_t client, std::uint64_t number, std::uint32_t to) {
  return mix(mix((std::uint64_t{client} << 32 | to) + 1) + number);
}

inline std::uint32_t number_of(const account_turn& t) {
  return static_cast<std::uint32_t>(std::stoul(std::string{t.id()}));
}

// True if the order is new; it is then the client's last.
inline bool is_new(bank::Account::Builder mine, std::uint32_t client, std::uint64_t number) {
  if (const auto known = mine.asReader().getLastOrders(); known.size() <= client) {
    std::vector<std::uint64_t> before;
    for (const std::uint64_t order : known) before.push_back(order);
    before.resize(client + 1);
    auto longer = mine.initLastOrders(client + 1);
    for (std::uint32_t n = 0; n <= client; ++n) longer.set(n, before[n]);
  }
  auto last = mine.getLastOrders();
  if (number <= last[client]) return false;
  last.set(client, number);
  return true;
}

inline void on_open(account_turn& t, bank::Open::Reader m) {
  auto mine = t.state();
  if (mine.getOpen()) return;
  mine.setOpen(true);
  mine.setBalance(mine.getBalance() + m.getBalance());
}

// The debit, the deposit that is sent, the order's number and the end of the message: all of it or nothing.
inline void on_transfer(account_turn& t, bank::Transfer::Reader m) {
  auto mine = t.state();
  const auto answer = [&](bool accepted) {
    t.reply<bank::Receipt>([&](auto receipt) {
      receipt.setAccepted(accepted);
      receipt.setBalance(mine.getBalance());
    });
  };
  if (!is_new(mine, m.getClient(), m.getNumber())) {
    mine.setRepeated(mine.getRepeated() + 1);
    return answer(true);
  }
  const auto mark = mark_of(m.getClient(), m.getNumber(), m.getTo());
  if (mine.getBalance() < m.getAmount()) {
    mine.setRefused(mine.getRefused() + 1);
    mine.setRefusedMark(mine.getRefusedMark() + mark);
    return answer(false);
  }
  mine.setBalance(mine.getBalance() - m.getAmount());
  mine.setSent(mine.getSent() + 1);
  mine.setSentMark(mine.getSentMark() + mark);
  if (!split_turn) {
    t.send<bank::Deposit>(account(m.getTo()), [&](auto deposit) {
      deposit.setClient(m.getClient());
      deposit.setNumber(m.getNumber());
      deposit.setAmount(m.getAmount());
    });
  }
  answer(true);
}

// Needs no number to be known by: what a turn sends arrives once.
inline void on_deposit(account_turn& t, bank::Deposit::Reader m) {
  auto mine = t.state();
  mine.setBalance(mine.getBalance() + m.getAmount());
  mine.setReceived(mine.getReceived() + 1);
  mine.setReceivedMark(mine.getReceivedMark() + mark_of(m.getClient(), m.getNumber(), number_of(t)));
}

inline void on_inquiry(account_turn& t, bank::Inquiry::Reader) {
  t.reply<bank::Statement>([&](auto statement) { statement.setAccount(t.state().asReader()); });
}

inline posthorn::durable<bank::Account> accounts(account_handle kind) {
  return posthorn::durable<bank::Account>(kind)
      .on<bank::Open>(on_open)
      .on<bank::Transfer>(on_transfer)
      .on<bank::Deposit>(on_deposit)
      .on<bank::Inquiry>(on_inquiry);
}

}  // namespace bank_example
