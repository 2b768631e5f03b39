// Workflows whose calls go to an outside system that can be down, or refuse them.
#pragma once

#include "broker/broker.hpp"
#include "tests/durable/workflows/saga.hpp"

#include <map>
#include <set>

namespace saga {

inline auto job(const char* name) {
  return [name](Transfer::Builder out) { out.setTo(name); };
}
inline auto act(workflow& w, const char* name) { return w.call<Transfer, Balance>("act", job(name)); }

struct outage : world {
  outage() { node.add(provider("act")); }

  activity<Transfer, Balance> provider(const char* name) {
    return activity<Transfer, Balance>(name,
                                       [this](activity_call& call, Transfer::Reader wish, Balance::Builder) {
                                         const std::string what = wish.getTo();
                                         keys[what].insert(call.idempotency_key());
                                         if (down.contains(what)) throw std::runtime_error{"no answer"};
                                         if (refuses.contains(what)) throw permanent_failure{"refused"};
                                         done += (done.empty() ? "" : " ") + what;
                                       })
        .retry({.attempts_max = 20, .first_delay = 1s, .delay_max = 1min});
  }
  void add_child(const char* kind, const workflow_code& body) {
    node.add(workflow_kind<Deposit, Balance>(kind, body));
  }
  // Such as "dead_letters 2".
  std::string problems() {
    std::string out;
    for (const auto& one : node.broker().problems())
      out += (out.empty() ? "" : ", ") + std::string{to_string(one.what)} + ' ' + std::to_string(one.count);
    return out;
  }
  void repair_and_retry(const char* run = "run/1") {
    down = refuses = {};
    node.retry_run(run);
    node.advance(1h);
  }

  std::string done;
  std::set<std::string> down, refuses;
  std::map<std::string, std::set<std::string>> keys;
};

inline flow<Balance> charge_only(workflow& w, Deposit::Reader) { co_return co_await act(w, "charge"); }

inline flow<Balance> charge_and_ship(workflow& w, Deposit::Reader) {
  w.on_failure<Transfer>("act", job("refund"));
  if (const auto paid = co_await act(w, "charge"); !paid) co_return paid;
  co_return co_await act(w, "ship");
}

}  // namespace saga
