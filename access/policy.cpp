#include "access/policy.hpp"

#include "access/policy_key.hpp"
#include "mailbox/queue/kept_letter.hpp"
#include "mailbox/routing/queue_arguments.hpp"

#include <algorithm>
#include <atomic>
#include <charconv>
#include <chrono>
#include <limits>
#include <map>

namespace posthorn {

namespace {

using keep = policy_key::keep;

// The longest time that a queue or a message is given: ten years, as for arguments.
constexpr std::int64_t time_max = 315'360'000'000;

field_value chosen(keep how, const field_value& first, const field_value& second) {
  if (how == keep::first || how == keep::none) return first;
  if (how == keep::second) return second;
  const auto a = as_integer(first), b = as_integer(second);
  if (!a || !b)
    return second;  // what is no number was not checked: the argument's, which the queue has today
  const bool smaller = how == keep::least || (how == keep::limit && *a >= 0 && *b >= 0);
  // The second one when both are equal: an argument stays as it was sent.
  return smaller ? (*a < *b ? first : second) : (*a > *b ? first : second);
}

std::uint8_t bit_of(policy_subject subject) {
  switch (subject) {
    case policy_subject::exchange: return policy_key::nobody;
    case policy_subject::classic_queue: return policy_key::classic;
    case policy_subject::quorum_queue: return policy_key::quorum;
    case policy_subject::stream: return policy_key::stream;
  }
  return policy_key::nobody;
}

policy_target own_target(policy_subject subject) {
  switch (subject) {
    case policy_subject::exchange: return policy_target::exchanges;
    case policy_subject::classic_queue: return policy_target::classic_queues;
    case policy_subject::quorum_queue: return policy_target::quorum_queues;
    case policy_subject::stream: return policy_target::streams;
  }
  return policy_target::all;
}

// The value with which a queue works: RabbitMQ takes some that are out of its range.
field_value bounded(std::string_view key, const field_value& value) {
  const auto number = as_integer(value);
  if (!number) return value;
  if ((key == "message-ttl" || key == "expires") && *number > time_max) return field_value::of_long(time_max);
  if (key == "delivery-limit" && *number < -1) return field_value::of_long(-1);  // none, whatever the number
  return value;
}

}  // namespace

std::string_view to_string(policy_target target) noexcept {
  switch (target) {
    case policy_target::all: return "all";
    case policy_target::queues: return "queues";
    case policy_target::classic_queues: return "classic_queues";
    case policy_target::quorum_queues: return "quorum_queues";
    case policy_target::streams: return "streams";
    case policy_target::exchanges: return "exchanges";
  }
  return "";
}

policy_subject policy_subject_of(const field_table& queue_arguments) {
  const auto* type = queue_arguments.find("x-queue-type");
  const auto text = type == nullptr ? std::nullopt : as_string(*type);
  if (text == "quorum") return policy_subject::quorum_queue;
  if (text == "stream") return policy_subject::stream;
  return policy_subject::classic_queue;
}

bool policy::applies_to(policy_subject subject, std::string_view subject_name) const {
  const auto own = own_target(subject);
  if (apply_to == policy_target::queues) {
    if (subject == policy_subject::exchange) return false;
  } else if (apply_to != policy_target::all && apply_to != own) {
    return false;
  }
  const auto bit = bit_of(subject);
  for (const auto& [key, value] : definition) {
    const auto* rule = find_policy_key(key);
    if (rule == nullptr || (rule->barred_for & bit) == 0) continue;
    // Ours: the limit exists for classic queues, too, if it is meant for them.
    if (key == "delivery-limit" && bit == policy_key::classic && apply_to == own) continue;
    return false;
  }
  return names.matches(subject_name);
}

// Readers of a snapshot never wait for each other: if two build the index at once, the first result stays.
struct policy_set::lazy_index {
  lazy_index() = default;
  lazy_index(const lazy_index&) = delete;
  lazy_index& operator=(const lazy_index&) = delete;
  ~lazy_index() { delete built.load(); }

  std::atomic<const policy_index*> built{nullptr};
};

void policy_set::set(policy value) {
  const auto added = std::make_shared<const policy>(std::move(value));
  by_name_.set(added->name, added);
  index_ = std::make_shared<lazy_index>();
}

bool policy_set::erase(std::string_view name) {
  if (!by_name_.erase(name)) return false;
  index_ = std::make_shared<lazy_index>();
  return true;
}

const policy_index& policy_set::index() const {
  static const policy_index of_none{std::vector<const policy*>{}};
  if (index_ == nullptr) return of_none;
  const auto* known = index_->built.load();
  if (known != nullptr) return *known;
  std::vector<const policy*> all;
  by_name_.for_each([&](const std::string&, const auto& one) { all.push_back(one.get()); });
  auto made = std::make_unique<const policy_index>(std::move(all));
  return index_->built.compare_exchange_strong(known, made.get()) ? *made.release() : *known;
}

const policy* policy_set::match(policy_subject subject, std::string_view name) const {
  if (by_name_.empty()) return nullptr;
  for (const auto* candidate : index().candidates_for(name)) {
    if (candidate->applies_to(subject, name)) return candidate;
  }
  return nullptr;
}

const policy* policy_set::find(std::string_view name) const {
  const auto* const found = by_name_.find(name);
  return found == nullptr ? nullptr : found->get();
}

field_table merged_definition(const policy* ordinary, const policy* of_operator) {
  std::map<std::string_view, field_value> merged;
  if (ordinary != nullptr) {
    for (const auto& [key, value] : ordinary->definition) merged.emplace(key, value);
  }
  if (of_operator != nullptr) {
    for (const auto& [key, value] : of_operator->definition) {
      const auto [at, added] = merged.emplace(key, value);
      if (added) continue;
      const auto* rule = find_policy_key(key);
      at->second = chosen(rule == nullptr ? keep::second : rule->with_operator, at->second, value);
    }
  }
  field_table out;
  for (auto& [key, value] : merged) out.add(std::string{key}, std::move(value));
  return out;
}

applied_policy apply(const vhost_policies& policies, policy_subject subject, std::string_view name) {
  if (name == kept_queue && subject != policy_subject::exchange) return {};
  const auto* ordinary = policies.ordinary.match(subject, name);
  const auto* of_operator = policies.of_operator.match(subject, name);
  applied_policy out;
  if (ordinary != nullptr) out.policy = ordinary->name;
  if (of_operator != nullptr) out.operator_policy = of_operator->name;
  out.definition = merged_definition(ordinary, of_operator);
  return out;
}

field_table effective_arguments(const field_table& arguments, const field_table& definition) {
  const auto subject = policy_subject_of(arguments);
  field_table out = arguments;
  for (const auto& [key, value] : definition) {
    const auto* rule = find_policy_key(key);
    if (rule == nullptr) continue;
    const auto how = subject == policy_subject::stream         ? rule->in_stream
                     : subject == policy_subject::quorum_queue ? rule->in_quorum
                                                               : rule->in_classic;
    if (how == keep::none) continue;
    const auto name = "x-" + key;
    const auto meant = bounded(key, value);
    const auto* argument = out.find(name);
    out.set(name, argument == nullptr ? meant : chosen(how, meant, *argument));
  }
  return out;
}

mailbox_rules effective_rules(const field_table& arguments, const field_table& definition) {
  return rules_of(effective_arguments(arguments, definition));
}

std::optional<std::string> effective_alternate_exchange(const field_table& arguments,
                                                        const field_table& definition) {
  for (const auto* table : {&arguments, &definition}) {
    const auto* value = table->find("alternate-exchange");
    const auto text = value == nullptr ? std::nullopt : as_string(*value);
    if (text) return std::string{*text};
  }
  return std::nullopt;
}

std::optional<std::chrono::milliseconds> max_age_of(std::string_view text) {
  std::int64_t count = 0;
  const auto [end, wrong] = std::from_chars(text.data(), text.data() + text.size(), count);
  if (wrong != std::errc{} || count <= 0 || end + 1 != text.data() + text.size()) return std::nullopt;
  constexpr std::int64_t second = 1000, day = 24 * 3600 * second;
  std::int64_t unit = 0;
  switch (*end) {
    case 'Y': unit = 365 * day; break;
    case 'M': unit = 30 * day; break;
    case 'D': unit = day; break;
    case 'h': unit = 3600 * second; break;
    case 'm': unit = 60 * second; break;
    case 's': unit = second; break;
    default: return std::nullopt;
  }
  constexpr auto most = std::numeric_limits<std::int64_t>::max();
  return std::chrono::milliseconds{count > most / unit ? most : count * unit};
}

}  // namespace posthorn
