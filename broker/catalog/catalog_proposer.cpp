#include "broker/catalog/catalog_proposer.hpp"

#include "base/fault_injection.hpp"
#include "base/readable_text.hpp"
#include "broker/catalog/vhost_keys.hpp"
#include "broker/interfaces/upgrade_gate.hpp"
#include "broker/queues/topology/broker_events.hpp"

#include <algorithm>
#include <utility>
#include <variant>

namespace posthorn {

namespace {

constexpr std::size_t requests_in_proposal_max = 128;

import_report* report_in(const access_command& command) {
  const auto* import = std::get_if<import_definitions>(&command);
  return import != nullptr ? import->report.get() : nullptr;
}

// A member of 0.5.0 could not read the record of a service with one of these options.
result<void> check_for_older_members(const access_command& command) {
  std::vector<const service_manifest*> manifests;
  if (const auto* put = std::get_if<put_release>(&command)) manifests.push_back(put->manifest.get());
  if (const auto* import = std::get_if<import_definitions>(&command)) {
    for (const auto& service : import->what->services) {
      for (const auto& release : service.releases) manifests.push_back(release.manifest.get());
    }
  }
  for (const auto* manifest : manifests) {
    if (std::ranges::any_of(manifest->kinds,
                            [](const auto& kind) { return kind.token_issuers.has_value(); })) {
      return refused("the service " + in_quotes(manifest->service) +
                     " names its token issuers: deploy or import it after all members are upgraded");
    }
    if (std::ranges::any_of(manifest->kinds, [](const kind_manifest& kind) {
          return kind.key_retention != kind.defaults().key_retention;
        })) {
      return refused("the service " + in_quotes(manifest->service) +
                     " sets 'keyRetention': deploy or import it after all members are upgraded");
    }
  }
  return {};
}

// The schema empties a virtual host when its record goes, so that no deletion is left half done by a node that ends.
result<access_answer> apply_wholly(access_registry& next, const access_command& command,
                                   access_registry::touched& touched) {
  auto outcome = next.on(command, touched);
  const auto* closed = std::get_if<close_vhost>(&command);
  if (outcome && closed != nullptr) return next.on(forget_vhost{closed->name}, touched);
  return outcome;
}

}  // namespace

void catalog_proposer::on(access_request request) {
  waiting_.push_back(std::move(request));
  propose_waiting();
}

void catalog_proposer::propose_waiting() {
  while (proposed_.empty() && !waiting_.empty()) {
    phase_ = phase::trying;
    auto records = try_waiting();
    fault_site("directory.proposing", "the directory");
    if (records.empty()) {
      answer_all();
      continue;
    }
    node_.schema->propose(std::move(records), version_,
                          [weak = port_.weak_from_this()](result<std::vector<command_outcome>> decided) {
                            if (const auto port = weak.lock())
                              port->post(proposal_answered{std::move(decided)});
                          });
    phase_ = phase::proposed;
  }
}

void catalog_proposer::resume(bool may_retry) {
  if (phase_ == phase::trying && may_retry) take_back();
  if (phase_ == phase::trying) {
    for (auto& one : proposed_)
      one.outcome = refused("the access registry failed during this request and was restarted");
  }
  if (phase_ != phase::proposed) answer_all();
  propose_waiting();
}

void catalog_proposer::take_back() {
  for (; !proposed_.empty(); proposed_.pop_back()) {
    auto& last = proposed_.back();
    if (last.report_before) *report_in(last.request.command) = std::move(*last.report_before);
    waiting_.push_front(std::move(last.request));
  }
}

std::vector<access_record> catalog_proposer::try_waiting() {
  const auto before = port_.snapshot();
  access_registry next{*before};
  access_registry::touched touched;
  while (!waiting_.empty() && proposed_.size() < requests_in_proposal_max) {
    auto& one = proposed_.emplace_back(attempt{std::move(waiting_.front())});
    waiting_.pop_front();
    const auto& command = one.request.command;
    if (const auto* report = report_in(command)) one.report_before = *report;
    const auto fits =
        is_upgraded_everywhere(node_.schema) ? result<void>{} : check_for_older_members(command);
    one.outcome = fits ? apply_wholly(next, command, touched) : result<access_answer>{fits.error()};
    next.identify_new_vhosts(*before, node_.clock.date(), touched);
    encrypt_new_vhosts(next, touched, node_.store.keys());
    // If the next request made the same name anew, the records would not show that anything was deleted.
    if (std::holds_alternative<close_vhost>(command) || std::holds_alternative<remove_user>(command)) break;
  }
  if (is_upgraded_everywhere(node_.schema)) next.encrypt_secrets(touched, node_.store.keys());
  std::vector<access_record> records;
  for (const auto& name : touched) {
    if (auto text = next.record(name); text != before->record(name))
      records.push_back({name, std::move(text)});
  }
  return records;
}

void catalog_proposer::on(const proposal_answered& answered) {
  const auto& decided = answered.outcomes;
  phase_ = phase::trying;
  if (decided && !decided->at(0).has_changed) take_back();
  for (auto& one : proposed_) {
    if (!decided && one.outcome) one.outcome = decided.error();
  }
  answer_all();
  propose_waiting();
}

void catalog_proposer::answer_all() {
  phase_ = phase::answering;
  while (!proposed_.empty()) {
    fault_site("directory.answering", "the directory");
    auto one = std::move(proposed_.front());
    proposed_.pop_front();
    auto& command = one.request.command;
    if (const auto* closed = std::get_if<close_vhost>(&command)) command = forget_vhost{closed->name};
    if (one.outcome) announce(node_, command, *one.outcome);
    if (one.request.answer) one.request.answer(one.outcome);
  }
}

}  // namespace posthorn
