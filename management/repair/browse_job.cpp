#include "management/repair/browse_job.hpp"

#include "durable/actor_registry.hpp"
#include "durable/encoding/known_types.hpp"
#include "mailbox/message/carbon_copies.hpp"
#include "mailbox/message/properties.hpp"
#include "mailbox/queue/dead_letter.hpp"
#include "management/repair/moved_copy.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <functional>
#include <map>
#include <string>
#include <utility>

namespace posthorn {
namespace {

// A search tells how far it is after so long, and a census ends.
constexpr std::chrono::milliseconds search_slice{20}, census_time{1000};
constexpr std::size_t death_groups_max = 100;
constexpr std::size_t found_size_max = std::size_t{8} << 20;

std::string octets_as_text(std::span<const std::byte> octets) {
  return {reinterpret_cast<const char*>(octets.data()), octets.size()};
}

void add_death(const envelope& message, http::message_summary& out) {
  const auto headers = decode_table(headers_of(message.properties()));
  if (!headers) return;
  const auto text = [&](std::string_view name) {
    const auto* found = headers->find(name);
    return std::string{found == nullptr ? std::string_view{} : as_string(*found).value_or("")};
  };
  out.death_reason = text("x-last-death-reason");
  out.death_text = text("x-last-death-text");
  out.death_queue = text("x-last-death-queue");
  constexpr std::size_t causes = 100'000'000;
  if (!out.death_text.empty())
    out.cause = std::to_string(std::hash<std::string>{}(kernel_of(out.death_text)) % causes);
}

// A printed body that is cut is no JSON any more, but a text.
void cut_body(http::message_summary& one, std::size_t body_max) {
  if (one.body.size() <= body_max) return;
  one.body = one.body.substr(0, body_max);
  one.is_printed = false;
  one.is_cut = true;
}

http::death_group group_of_death(const http::message_summary& one, const actor_registry& actors) {
  auto queue = one.death_queue;
  if (actors.knows(queue)) queue = queue.substr(0, queue.find('/')) + "/*";
  auto pattern = queue;
  std::replace(pattern.begin(), pattern.end(), '"', '*');
  if (pattern.find(' ') != std::string::npos) pattern = '"' + pattern + '"';
  return {
      one.death_reason, std::move(queue), one.death_text,
      "reason:" + one.death_reason + " from:" + pattern + (one.cause.empty() ? "" : " cause:" + one.cause)};
}

}  // namespace

http::message_summary summary_of(const seen_message& seen, const node_context& node, std::size_t body_max) {
  constexpr std::array states{"ready", "held", "delayed", "dead"};
  const auto& message = *seen.message;
  const auto properties = message.properties();
  const auto text = [&](property which) {
    return std::string{text_property(properties, which).value_or("")};
  };
  http::message_summary out;
  out.place = seen.at.value;
  out.state = states.at(static_cast<std::size_t>(seen.state));
  out.holder = seen.holder.value;
  out.failures = seen.failures;
  out.redelivered = seen.redelivered;
  if (seen.came_at != 0) out.age = std::max<std::int64_t>(0, node.now() - seen.came_at);
  out.exchange = message.exchange();
  out.routing_key = message.routing_key();
  out.type = text(property::type);
  out.type_name = readable_type(out.type);
  out.content_type = text(property::content_type);
  out.message_id = text(property::message_id);
  out.properties = without_blind_copies(properties).value_or(octets_as_text(properties));
  out.size = message.body().size();
  if (message.dead_lettered()) add_death(message, out);
  if (const auto mark = move_mark_of(message)) out.move = mark->move.value;
  if (body_max == 0) return out;
  if (!out.type.empty()) out.body = node.actors->print_message(out.type, message.body());
  out.is_printed = !out.body.empty();
  if (!out.is_printed) {
    out.body = octets_as_text(message.body().first(std::min(message.body().size(), body_max)));
    out.is_cut = out.body.size() < out.size;
  }
  cut_body(out, body_max);
  return out;
}

result<http::found_messages> find_messages(const queue_handle& queue, const http::message_choice& which,
                                           std::size_t body_max) {
  const auto until = std::chrono::steady_clock::now() + search_slice;
  const bool takes_all = which.filter.is_empty();
  http::found_messages out;
  std::size_t size = 0;
  const auto visit = [&](std::span<const seen_message> page) {
    for (const auto& seen : page) {
      ++out.read;
      out.next = seen.at.value + 1;
      auto one = summary_of(seen, queue.vhost.node(), takes_all ? body_max : SIZE_MAX);
      if (!which.filter.fits(one)) continue;
      cut_body(one, body_max);
      size += one.body.size() + one.properties.size();
      if (which.from == which.up_to) out.single = seen.message;
      out.messages.push_back(std::move(one));
      if (out.messages.size() == which.count_max || size >= found_size_max) return false;
    }
    return takes_all || std::chrono::steady_clock::now() < until;
  };
  const auto at_once =
      takes_all ? std::min<std::size_t>(which.count_max, queue_handle::page_size) : queue_handle::page_size;
  const auto is_whole = queue.read({{which.from}, {which.up_to}}, at_once, visit);
  if (!is_whole) return is_whole.error();
  if (*is_whole) out.next.reset();
  return out;
}

result<http::death_census> count_deaths_in(const queue_handle& queue) {
  const auto until = std::chrono::steady_clock::now() + census_time;
  const auto& node = queue.vhost.node();
  http::death_census out;
  std::map<std::string, http::death_group> groups;
  const auto is_whole = queue.read({{}, sequence_end}, queue_handle::page_size, [&](auto page) {
    out.read += page.size();
    for (const auto& seen : page) {
      if (!seen.message->dead_lettered()) continue;
      const auto group = group_of_death(summary_of(seen, node, 0), *node.actors);
      if (groups.size() == death_groups_max && !groups.contains(group.filter)) continue;
      auto& counted = groups.try_emplace(group.filter, group).first->second;
      ++counted.count;
      if (is_handled(*seen.message)) ++counted.handled;
    }
    return std::chrono::steady_clock::now() < until;
  });
  if (!is_whole) return is_whole.error();
  out.is_complete = *is_whole;
  for (auto& [filter, group] : groups) out.groups.push_back(std::move(group));
  std::stable_sort(out.groups.begin(), out.groups.end(),
                   [](const auto& a, const auto& b) { return a.count > b.count; });
  return out;
}

}  // namespace posthorn
