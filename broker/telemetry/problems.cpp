#include "broker/telemetry/problems.hpp"

#include "base/stack_trace.hpp"

#include <algorithm>
#include <cctype>

namespace posthorn {

std::string kernel_of(std::string_view reason) {
  std::string out;
  for (std::size_t at = 0; at < reason.size(); ++at) {
    const char c = reason[at];
    if (std::isdigit(static_cast<unsigned char>(c)) != 0) continue;
    const bool opens_quote =
        (c == '\'' || c == '"') && (at == 0 || std::isalnum(static_cast<unsigned char>(reason[at - 1])) == 0);
    const auto end = opens_quote ? reason.find(c, at + 1) : std::string_view::npos;
    if (end != std::string_view::npos) {
      at = end;
    } else {
      out += c;
    }
  }
  return out;
}

std::string_view to_string(problem_kind what) noexcept {
  switch (what) {
    case problem_kind::memory: return "memory";
    case problem_kind::disk: return "disk";
    case problem_kind::disk_hangs: return "disk_hangs";
    case problem_kind::quota: return "quota";
    case problem_kind::damaged: return "damaged";
    case problem_kind::replica_damaged: return "replica_damaged";
    case problem_kind::given_up: return "given_up";
    case problem_kind::unable: return "unable";
    case problem_kind::handler_stuck: return "handler_stuck";
    case problem_kind::failing: return "failing";
    case problem_kind::unknown_type: return "unknown_type";
    case problem_kind::dead_letters: return "dead_letters";
    case problem_kind::journal: return "journal";
    case problem_kind::restarts_low: return "restarts_low";
    case problem_kind::nobody_takes: return "nobody_takes";
    case problem_kind::session_absent: return "session_absent";
    case problem_kind::stuck: return "stuck";
    case problem_kind::filling: return "filling";
    case problem_kind::growing: return "growing";
    case problem_kind::not_durable: return "not_durable";
    case problem_kind::outbox: return "outbox";
    case problem_kind::discarded: return "discarded";
    case problem_kind::subscription_refused: return "subscription_refused";
    case problem_kind::certificate: return "certificate";
    case problem_kind::poison_message: return "poison_message";
    case problem_kind::workflow_stopped: return "workflow_stopped";
    case problem_kind::reply_lost: return "reply_lost";
    case problem_kind::compensation_failed: return "compensation_failed";
    case problem_kind::link: return "link";
    case problem_kind::held_copy: return "held_copy";
    case problem_kind::stalled: return "stalled";
    case problem_kind::link_relayed: return "link_relayed";
    case problem_kind::unreplicated: return "unreplicated";
    case problem_kind::unread_signal: return "unread_signal";
    case problem_kind::stalled_run: return "stalled_run";
    case problem_kind::run_failed: return "run_failed";
    case problem_kind::index_incomplete: return "index_incomplete";
    case problem_kind::partition: return "partition";
    case problem_kind::topic_setting: return "topic_setting";
    case problem_kind::auth_backend: return "auth_backend";
    case problem_kind::encryption: return "encryption";
    case problem_kind::limit_paused: return "limit_paused";
    case problem_kind::no_worker: return "no_worker";
    case problem_kind::release_fallback: return "release_fallback";
    case problem_kind::schedule_failing: return "schedule_failing";
    case problem_kind::worker_stuck: return "worker_stuck";
    case problem_kind::transaction: return "transaction";
  }
  return "unknown";
}

namespace {

// Clients choose names, and operators paste remedies into a shell.
std::string remedy_word(std::string_view name) {
  const auto is_plain = [](char c) {
    return std::isalnum(static_cast<unsigned char>(c)) != 0 ||
           std::string_view{"%+,-./:@_"}.find(c) != std::string_view::npos;
  };
  if (std::all_of(name.begin(), name.end(), is_plain)) return std::string{name};
  std::string out = "'";
  for (const char c : name) out += c == '\'' ? std::string{"'\\''"} : std::string(1, c);
  return out + '\'';
}

}  // namespace

std::string remedy_of(const problem& which) {
  if (!which.remedy.empty()) return which.remedy;
  const auto path = remedy_word(which.path);
  const auto vhost = which.vhost.empty() || which.vhost == "/" ? "" : " --vhost " + remedy_word(which.vhost);
  // The command line takes a name such as --erase for an option, unless it follows "--".
  const auto queue = which.path.starts_with('-') ? vhost + " -- " + path : ' ' + path + vhost;
  switch (which.what) {
    case problem_kind::memory:
    case problem_kind::disk: return "posthorn alarms list";
    case problem_kind::disk_hangs:
      return "check this disk and the kernel's log; if the disk has failed, replace the node";
    case problem_kind::quota: return "posthorn limits list";
    case problem_kind::link: return "posthorn links";
    case problem_kind::held_copy:
      return "if this copy replaces the original, stop that, and run `posthorn activate`";
    case problem_kind::stalled: return "posthorn cluster status";
    case problem_kind::link_relayed: return "fix the network or the firewall between the two nodes";
    case problem_kind::unreplicated:
      return "start all nodes, free disk space, or stop the consumers for a moment; a policy with ha-mode "
             "replicates a queue at once, and redelivers its unacked messages";
    case problem_kind::transaction: return "posthorn transactions list";
    case problem_kind::encryption: return "posthorn keys list";
    case problem_kind::auth_backend: return "check the provider, and the settings in auth." + which.path;
    case problem_kind::partition:
      return "give a stopped feed a dead letter exchange (`posthorn topics add-feed --help`); restore a "
             "damaged "
             "partition from a backup, unless another node has a replica";
    case problem_kind::topic_setting:
      return "do not rely on the setting, and remove it: posthorn topics alter --unset " +
             which.reason.substr(0, which.reason.find(' ')) + queue;
    case problem_kind::damaged:
      return "restore a backup, or discard its messages: posthorn delete_queue" + queue;
    case problem_kind::replica_damaged:
      return "start the other nodes of its Raft group, which rebuild it. If none has an intact replica, "
             "restore a backup of the cluster, or delete the damaged queue and restart this node";
    case problem_kind::given_up:
      return which.cause == stop_cause::group_ended ? "the program must start this group again"
                                                    : "posthorn actors restart " + path;
    case problem_kind::unable: return "start a version of the program that supports this state";
    case problem_kind::handler_stuck:
    case problem_kind::failing: return "posthorn actors show " + path;
    case problem_kind::unknown_type:
      return "start a program that handles this type, or give the type an alias";
    case problem_kind::dead_letters: return "posthorn messages send-back" + queue;
    case problem_kind::poison_message:
      return "fix the handler, then retry the run, or send the dead letter back or delete it";
    case problem_kind::workflow_stopped:
      return "start a program whose code fits this run, or end it with `posthorn workflows cancel`. If its "
             "undo cannot run, use `posthorn workflows skip`";
    case problem_kind::reply_lost:
      return "check whether the receiver has handled the request, then send it again with `posthorn "
             "workflows retry`, or cancel the run";
    case problem_kind::compensation_failed:
      return "fix the cause and use `posthorn workflows retry`, or undo the step by hand and use `posthorn "
             "workflows skip`";
    case problem_kind::not_durable:
      return "remove `faults` from the settings of the node: it is only for tests";
    case problem_kind::journal: return "free some disk space before you stop the node";
    case problem_kind::restarts_low: return "posthorn actors tree " + path;
    case problem_kind::nobody_takes: return "start a consumer for this queue";
    case problem_kind::session_absent:
      return "if the client will not return, end its session: posthorn queues delete" + queue;
    case problem_kind::stuck: return "posthorn list_consumers" + vhost;
    case problem_kind::filling: return "start more consumers, or raise the limit";
    case problem_kind::growing: return "start more consumers, make them faster, or publish less";
    case problem_kind::limit_paused:
      return "posthorn call-limits resume " + remedy_word(which.path.substr(which.path.rfind('/') + 1));
    case problem_kind::release_fallback:
      return "deploy a working release, or choose one with `posthorn services use`";
    case problem_kind::schedule_failing:
      return "start the program of its target, end the run that it waits for, or correct, pause or delete it "
             "with `posthorn schedules`";
    case problem_kind::unread_signal:
      return "correct the sender, or deploy code that reads the message, and send it again";
    case problem_kind::run_failed:
      return "fix the cause and use `posthorn workflows retry`, or ask for the run's result if the failure "
             "is expected";
    case problem_kind::stalled_run: return "move that wait into a step, and deploy the code";
    case problem_kind::index_incomplete:
      return "deploy code that accepts these states, or correct them with `posthorn actors edit`";
    case problem_kind::worker_stuck:
      return "restart the worker, and give a timeout to everything that its code awaits";
    case problem_kind::no_worker:
    case problem_kind::discarded:
    case problem_kind::subscription_refused: return which.remedy;
    case problem_kind::outbox:
      return "consume from a full queue, or start the nodes that `posthorn cluster status` shows as down";
    case problem_kind::certificate:
      if (which.path == "cluster")
        return "replace the files of cluster.certificate, cluster.key and cluster.ca, then send the node "
               "SIGHUP";
      return "replace the files of tls.certificate and tls.key, then send the node SIGHUP";
  }
  return {};
}

void problem_list::begin(problem_kind what, const std::string& path, std::string reason, std::int64_t now,
                         stop_cause cause) {
  auto stack = reason.substr(std::min(reason.find(frame_prefix), reason.size()));
  reason.resize(reason.size() - stack.size());
  const std::lock_guard guard{mutex_};
  const auto found = entries_.find({what, path});
  version_.fetch_add(1, std::memory_order_relaxed);
  if (found != entries_.end()) {
    found->second.reason = std::move(reason);
    found->second.stack = std::move(stack);
    found->second.last_at = now;
    found->second.cause = cause;
    ++found->second.count;
  } else if (auto& count = counts_.at(static_cast<std::size_t>(what)); count < entries_max) {
    ++count;
    entries_.emplace(std::pair{what, path},
                     known_problem{std::move(reason), now, now, 1, cause, std::move(stack)});
  } else {
    has_overflowed_ = true;
  }
}

void problem_list::set_held_count(problem_kind what, const std::string& path, std::uint64_t count) {
  const std::lock_guard guard{mutex_};
  const auto found = entries_.find({what, path});
  if (found != entries_.end() && std::exchange(found->second.held_count, count) != count)
    version_.fetch_add(1, std::memory_order_relaxed);
}

void problem_list::end(problem_kind what, const std::string& path) {
  const std::lock_guard guard{mutex_};
  if (entries_.empty() || entries_.erase({what, path}) == 0) return;
  --counts_.at(static_cast<std::size_t>(what));
  version_.fetch_add(1, std::memory_order_relaxed);
}

bool problem_list::has(problem_kind what, const std::string& path) const {
  const std::lock_guard guard{mutex_};
  return entries_.contains({what, path});
}

std::optional<known_problem> problem_list::find(std::span<const problem_kind> kinds,
                                                const std::string& path) const {
  const std::lock_guard guard{mutex_};
  if (entries_.empty()) return std::nullopt;
  for (const auto what : kinds) {
    if (const auto found = entries_.find({what, path}); found != entries_.end()) return found->second;
  }
  return std::nullopt;
}

std::uint64_t problem_list::count_under(std::span<const problem_kind> kinds,
                                        const std::string& prefix) const {
  const std::lock_guard guard{mutex_};
  std::uint64_t out = 0;
  for (const auto what : kinds) {
    auto at = entries_.lower_bound({what, prefix});
    for (; at != entries_.end() && at->first.first == what && at->first.second.starts_with(prefix); ++at)
      ++out;
  }
  return out;
}

namespace {

std::string held_messages_text(std::uint64_t count) {
  if (count == 0) return {};
  return "; " + std::to_string(count) +
         (count == 1 ? " later message of the same sender waits" : " later messages of the same sender wait");
}

}  // namespace

std::vector<problem> problem_list::of(problem_kind what) const {
  const std::lock_guard guard{mutex_};
  std::vector<problem> out;
  for (auto at = entries_.lower_bound({what, ""}); at != entries_.end() && at->first.first == what; ++at)
    out.push_back({.what = what,
                   .path = at->first.second,
                   .reason = at->second.reason + held_messages_text(at->second.held_count),
                   .since = at->second.since,
                   .cause = at->second.cause});
  return out;
}

std::vector<problem> problem_list::by_reason() const {
  const std::lock_guard guard{mutex_};
  std::map<std::pair<problem_kind, std::string>, problem> reasons;
  std::map<const problem*, std::uint64_t> held_counts;
  for (const auto& [key, known] : entries_) {
    const auto [same, is_new] = reasons.try_emplace(
        {key.first, kernel_of(known.reason)}, problem{key.first, key.second, known.reason, known.since});
    same->second.cause = known.cause;
    if (known.held_count != 0) held_counts[&same->second] += known.held_count;
    if (is_new) continue;
    ++same->second.count;
    if (known.since < same->second.since) {
      same->second.path = key.second;
      same->second.reason = known.reason;
      same->second.since = known.since;
    }
  }
  std::vector<problem> out;
  out.reserve(reasons.size());
  for (auto& [key, one] : reasons) {
    if (held_counts.contains(&one)) one.reason += held_messages_text(held_counts.at(&one));
    out.push_back(std::move(one));
  }
  std::stable_sort(out.begin(), out.end(), [](const problem& a, const problem& b) {
    return a.what != b.what ? a.what < b.what : a.count > b.count;
  });
  return out;
}

}  // namespace posthorn
