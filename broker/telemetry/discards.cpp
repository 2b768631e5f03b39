#include "broker/telemetry/discards.hpp"

#include "base/readable_text.hpp"
#include "broker/node_context.hpp"

namespace posthorn {
namespace {

struct discard_wording {
  std::string_view name, subject, event, remedy;
  problem_kind listed_as = problem_kind::discarded;
};

// In the order of `discard_cause`.
constexpr std::array<discard_wording, discard_cause_count> discard_wordings{{
    {"link_unroutable", "link", "dropped because the destination had no route",
     "bind a queue to the destination exchange, or give it an alternate exchange"},
    {"amqp10_rejected", "AMQP 1.0 user", "rejected",
     "fix the error, and make sure that the sender checks its outcomes"},
    {"zmtp_rejected", "ZeroMQ user", "dropped because a queue was full or unavailable",
     "consume from the queue, raise its limit, or start its node"},
    {"mqtt_slow_client", "MQTT client", "dropped at QoS 0 because the client reads too slowly",
     "use QoS 1 with a persistent session, or raise mqtt.mailbox_soft_limit"},
    {"mqtt_packet_size", "MQTT client", "dropped for exceeding the client's Maximum Packet Size",
     "raise that limit in the client, or publish smaller messages"},
    {"mqtt_overload", "exchange", "dropped because 64 MiB were already on their way to MQTT subscribers",
     "publish less from actors, or use QoS 1 with persistent sessions"},
    {"subscription_refused", "user", "refused", "grant the missing permission, or raise the limit",
     problem_kind::subscription_refused},
    {"invalid_actor_id", "kind", "skipped by a subscription because the key names no actor",
     "publish with a short id that is not empty, and has no space, control character, '/' or '%'"},
}};

std::string discard_subject(const discard_wording& words, const std::string& vhost, const std::string& name) {
  if (vhost.empty()) return "other " + std::string{words.subject} + 's';
  return std::string{words.subject} + ' ' + in_quotes(name) +
         (vhost == "/" ? "" : " in vhost " + in_quotes(vhost));
}

std::string discard_reason(const discard_wording& words, std::uint64_t count, const std::string& detail) {
  auto out = std::to_string(count) +
             (words.listed_as == problem_kind::discarded ? " message" : " subscription") +
             (count == 1 ? " was " : "s were ") + std::string{words.event};
  if (!detail.empty()) out += (count == 1 ? " (" : " (the last: ") + detail + ')';
  return out;
}

}  // namespace

std::string_view to_string(discard_cause cause) noexcept {
  return discard_wordings[static_cast<std::size_t>(cause)].name;
}

std::string route_detail(std::string_view exchange, std::string_view routing_key) {
  return "exchange " + in_quotes(exchange) + ", routing key " + in_quotes(routing_key);
}

void discard_log::note(discard_cause cause, std::string_view vhost, std::string_view subject,
                       std::string_view detail, std::uint64_t count) {
  constexpr std::size_t text_size_max = 512;
  if (count == 0) return;
  const auto now = node_.now();
  const auto index = static_cast<std::size_t>(cause);
  const key_view wanted{vhost, cut_between_characters(subject, text_size_max)};
  std::unique_lock guard{mutex_};
  auto& [total, entries] = causes_.at(index);
  total += count;
  auto found = entries.find(wanted);
  if (found == entries.end())
    found = entries.try_emplace(entries.size() < subjects_max ? key{wanted} : key{}).first;
  auto& one = found->second;
  if (one.count == 0) one.since = node_.clock.date();
  one.last_at = now;
  one.count += count;
  one.unlogged_count += count;
  one.detail = cut_between_characters(detail, text_size_max);
  if (now < one.log_at) return;
  const auto line = take_line(index, found->first, one, now);
  guard.unlock();
  node_.log(log_severity::warning, line);
}

std::string discard_log::take_line(std::size_t cause, const key& where, entry& one, std::int64_t now) {
  const auto& words = discard_wordings.at(cause);
  const auto& [vhost, name] = where;
  one.log_at = now + log_interval;
  return one_line(discard_subject(words, vhost, name) + ": " +
                  discard_reason(words, std::exchange(one.unlogged_count, 0), one.detail) + "; " +
                  std::string{words.remedy});
}

void discard_log::sweep() {
  const auto now = node_.now();
  std::vector<std::string> lines;
  std::unique_lock guard{mutex_};
  for (std::size_t cause = 0; cause < causes_.size(); ++cause) {
    auto& entries = causes_.at(cause).entries;
    for (auto& [where, one] : entries) {
      if (one.unlogged_count != 0 && now >= one.log_at) lines.push_back(take_line(cause, where, one, now));
    }
    std::erase_if(entries, [now](const auto& one) { return now - one.second.last_at >= listed_for; });
  }
  guard.unlock();
  for (const auto& line : lines) node_.log(log_severity::warning, line);
}

void discard_log::find_problems(std::vector<problem>& out) const {
  constexpr std::size_t named_max = 10;
  const std::lock_guard guard{mutex_};
  for (std::size_t cause = 0; cause < causes_.size(); ++cause) {
    const auto& words = discard_wordings.at(cause);
    std::vector<const std::pair<const key, entry>*> all;
    for (const auto& one : causes_.at(cause).entries) all.push_back(&one);
    std::stable_sort(all.begin(), all.end(),
                     [](auto* a, auto* b) { return a->second.count > b->second.count; });
    for (std::size_t index = 0; index < std::min(all.size(), named_max); ++index) {
      const auto& [where, one] = *all[index];
      const auto& [vhost, name] = where;
      out.push_back({.what = words.listed_as,
                     .path = discard_subject(words, vhost, name),
                     .reason = discard_reason(words, one.count, one.detail),
                     .since = one.since,
                     .remedy = std::string{words.remedy}});
    }
    if (all.size() > named_max) out.back().count += all.size() - named_max;
  }
}

std::uint64_t discard_log::total(discard_cause cause) const {
  const std::lock_guard guard{mutex_};
  return causes_.at(static_cast<std::size_t>(cause)).total;
}

}  // namespace posthorn
