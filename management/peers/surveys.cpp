#include "management/peers/surveys.hpp"

#include "base/readable_text.hpp"
#include "broker/broker.hpp"
#include "management/peers/wire_values.hpp"

#include <memory>
#include <utility>

namespace posthorn::peers {
namespace {

void add_used_exchanges(const broker& running, http::member_report& to) {
  const auto now = running.context().now();
  for (const auto& vhost : running.vhosts()) {
    const auto where = vhost->snapshot();
    where->for_each_exchange([&](const exchange_state& exchange) {
      const auto numbers = exchange.figures->numbers();
      if (numbers == exchange_stats::change::numbers{}) return;
      const auto rates = exchange.figures->rates(now);
      auto& its = to.exchanges[{where->vhost(), exchange.definition.name}];
      for (std::size_t i = 0; i < its.size(); ++i) its[i] = {numbers[i], rates[i]};
    });
  }
}

}  // namespace

void surveys::start(std::function<void()> done) {
  const auto left = std::make_shared<std::size_t>(1);
  const auto one_less = [left, done = std::move(done)] {
    if (--*left == 0) done();
  };
  for (const auto& one : members_.summary().members) {
    if (one.is_self || !one.is_running) continue;
    ++*left;
    auto& its = nodes_[one.number];
    its.next.emplace_back(one_less);
    if (its.present.empty()) ask(one.number);
  }
  one_less();
}

void surveys::ask(node_number who) {
  auto& its = nodes_[who];
  its.present = std::exchange(its.next, {});
  questions_.ask({who, http::cluster_view::list_time, [&its](auto root) { root.setSurveySince(its.version); },
                  Management::REPORT, [this, who](auto root) { on_report(who, root.getReport()); },
                  [this, who](const error&) { on_failure(who); }});
}

void surveys::on_report(node_number from, Management::Report::Reader told) {
  auto report = std::make_shared<http::member_report>();
  std::vector<queue_updates> queues;
  get(told, *report);
  get_all(told.getQueues(), queues);
  auto& its = nodes_[from];
  if (show_in_proxies(from, queues, broker_)) its.version = told.getQueuesVersion();
  members_.on_report(from, std::move(report));
  for (const auto& waiting : std::exchange(its.present, {})) waiting();
  if (!its.next.empty()) ask(from);
}

// Those who came meanwhile do not wait for a second deadline.
void surveys::on_failure(node_number from) {
  members_.on_report(from, nullptr);
  auto& its = nodes_[from];
  for (auto* all : {&its.present, &its.next}) {
    for (const auto& waiting : std::exchange(*all, {})) waiting();
  }
}

void surveys::on_down(node_number who) {
  nodes_[who].version = 0;
  clear_proxies(who, broker_);
}

void surveys::answer(http::member_report own, std::uint64_t known_version,
                     const peer_requests::reply& reply) {
  for (const auto& one : broker_.problems()) {
    // Alarms and quotas are told without a question.
    if (one.what == problem_kind::memory || one.what == problem_kind::disk || one.what == problem_kind::quota)
      continue;
    own.problems.push_back({std::string{to_string(one.what)}, one.path, utf8_text(one.reason), remedy_of(one),
                            one.since, one.count, one.vhost});
  }
  add_used_exchanges(broker_, own);
  own.led_groups = members_.summary().groups;
  std::erase_if(own.led_groups,
                [this](const auto& group) { return group.leader != broker_.context().number; });
  auto queues = changes_.since(known_version, broker_);
  reply([own = std::move(own), queues = std::move(queues),
         version = changes_.version()](Management::Builder root) {
    auto report = root.initReport();
    put(report, own);
    put_all(report.initQueues(length_of(queues)), queues);
    report.setQueuesVersion(version);
  });
}

}  // namespace posthorn::peers
