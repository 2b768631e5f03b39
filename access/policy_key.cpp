#include "access/policy_key.hpp"

#include "access/policy.hpp"

#include <algorithm>
#include <array>
#include <initializer_list>
#include <limits>

namespace posthorn {

namespace {

namespace json = boost::json;

using keep = policy_key::keep;
using group = policy_key::group;
constexpr std::uint8_t nobody = policy_key::nobody, stream = policy_key::stream;
constexpr std::uint8_t classic_and_quorum = policy_key::classic | policy_key::quorum;
constexpr std::uint8_t classic_and_stream = policy_key::classic | policy_key::stream;
constexpr std::uint8_t quorum_and_stream = policy_key::quorum | policy_key::stream;

bool is_text(const json::value& v) { return v.is_string(); }
bool is_whole(const json::value& v) { return v.is_int64(); }
template <std::int64_t least, std::int64_t most = std::numeric_limits<std::int64_t>::max()>
bool is_number(const json::value& v) {
  return v.is_int64() && v.get_int64() >= least && v.get_int64() <= most;
}
bool is_one_of(const json::value& v, std::initializer_list<std::string_view> words) {
  return v.is_string() &&
         std::find(words.begin(), words.end(), std::string_view{v.get_string()}) != words.end();
}
bool is_strategy(const json::value& v) { return is_one_of(v, {"at-most-once", "at-least-once"}); }
bool is_mode(const json::value& v) { return is_one_of(v, {"default", "lazy"}); }
bool is_overflow(const json::value& v) {
  return is_one_of(v, {"drop-head", "reject-publish", "reject-publish-dlx"});
}
bool is_locator(const json::value& v) {
  return is_one_of(v, {"client-local", "balanced", "random", "least-leaders"});
}
bool is_retry_type(const json::value& v) { return is_one_of(v, {"all", "failed", "returned", "disabled"}); }
bool is_dispatch(const json::value& v) {
  return is_one_of(v,
                   {"round-robin", "random", "weighted", "least-response-time", "smallest-mailbox", "hash"});
}
bool is_max_age(const json::value& v) { return v.is_string() && max_age_of(v.get_string()).has_value(); }
bool is_plain(const json::value& v) {
  const auto single = [](const json::value& element) { return element.is_string() || element.is_int64(); };
  return single(v) || (v.is_array() && std::all_of(v.get_array().begin(), v.get_array().end(), single));
}
bool is_promotion(const json::value& v) { return is_one_of(v, {"always", "when-synced"}); }
bool is_pattern(const json::value& v) {
  return v.is_string() && pattern::compile(std::string{std::string_view{v.get_string()}}).has_value();
}
bool never(const json::value&) { return false; }

constexpr std::string_view mirrored =
    " does nothing on a standalone node, where there are no mirrored queues; in a cluster, it replicates "
    "durable classic queues";
constexpr std::string_view always_in_step =
    " does nothing: replicas catch up by themselves, and only one that has every confirmed message takes "
    "over";
constexpr std::string_view no_other_replica =
    " does nothing on a standalone node, where no queue has replicas";
constexpr std::string_view ignored = " does nothing; RabbitMQ ignores it since version 4, too";

// Sorted by key.
constexpr std::array<policy_key, 39> keys = {{
    {"alternate-exchange",
     group::general,
     is_text,
     "is not a valid alternate exchange name",
     false,
     keep::none,
     keep::none,
     keep::none,
     keep::none,
     nobody,
     {}},
    {"consumer-disconnected-timeout",
     group::general,
     is_number<0>,
     "is not a valid consumer disconnected timeout",
     false,
     keep::none,
     keep::none,
     keep::least,
     keep::none,
     nobody,
     {}},
    {"consumer-timeout",
     group::general,
     is_number<0>,
     "is not a valid consumer timeout",
     false,
     keep::none,
     keep::least,
     keep::least,
     keep::least,
     nobody,
     {}},
    {"dead-letter-exchange",
     group::general,
     is_text,
     "is not a valid dead letter exchange name",
     false,
     keep::none,
     keep::second,
     keep::second,
     keep::none,
     stream,
     {}},
    {"dead-letter-routing-key",
     group::general,
     is_text,
     "is not a valid dead letter routing key",
     false,
     keep::none,
     keep::second,
     keep::second,
     keep::none,
     stream,
     {}},
    {"dead-letter-strategy",
     group::general,
     is_strategy,
     "is not a valid dead letter strategy",
     false,
     keep::none,
     keep::second,
     keep::second,
     keep::none,
     classic_and_stream,
     {}},
    {"delayed-retry-max",
     group::quorum_queues,
     is_number<1>,
     "is not a valid delayed retry maximum delay. Must be a positive integer",
     true,
     keep::least,
     keep::none,
     keep::least,
     keep::none,
     nobody,
     {}},
    {"delayed-retry-min",
     group::quorum_queues,
     is_number<1>,
     "is not a valid delayed retry minimum delay. Must be a positive integer",
     true,
     keep::most,
     keep::none,
     keep::least,
     keep::none,
     nobody,
     {}},
    {"delayed-retry-type",
     group::quorum_queues,
     is_retry_type,
     "is not a valid delayed retry type. Must be one of: all, failed, returned, disabled",
     true,
     keep::second,
     keep::none,
     keep::first,
     keep::none,
     nobody,
     {}},
    {"delivery-limit",
     group::general,
     is_whole,
     "is not a valid delivery limit",
     true,
     keep::limit,
     keep::limit,
     keep::limit,
     keep::none,
     classic_and_stream,
     {}},
    {"dispatch",
     group::ours,
     is_dispatch,
     "is not a valid dispatch. Must be one of: round-robin, random, weighted, least-response-time, "
     "smallest-mailbox, hash",
     false,
     keep::none,
     keep::second,
     keep::second,
     keep::none,
     stream,
     {}},
    {"expires",
     group::general,
     is_number<1>,
     "is not a valid queue expiry",
     true,
     keep::least,
     keep::least,
     keep::least,
     keep::none,
     stream,
     {}},
    {"federation-upstream", group::general, is_text, "is not a valid federation upstream name", false,
     keep::none, keep::none, keep::none, keep::none, nobody, ""},
    {"federation-upstream-pattern", group::general, is_pattern, "is not a valid federation upstream pattern",
     false, keep::none, keep::none, keep::none, keep::none, nobody, ""},
    {"federation-upstream-set", group::general, is_text, "is not a valid federation upstream set name", false,
     keep::none, keep::none, keep::none, keep::none, nobody, ""},
    {"ha-mode", group::ours, is_plain, "is not a valid ha-mode value", true, keep::second, keep::none,
     keep::none, keep::none, quorum_and_stream, mirrored},
    {"ha-params", group::ours, is_plain, "is not a valid ha-params value", true, keep::second, keep::none,
     keep::none, keep::none, quorum_and_stream, mirrored},
    {"ha-promote-after", group::ours, is_number<0, 315'360'000'000>,
     "is not a valid ha-promote-after: give milliseconds", true, keep::second, keep::none, keep::none,
     keep::none, nobody, no_other_replica},
    {"ha-promote-on", group::ours, is_promotion,
     R"(is not a valid ha-promote-on: give "always" or "when-synced")", true, keep::second, keep::none,
     keep::none, keep::none, nobody, no_other_replica},
    {"ha-promote-on-failure", group::ours, is_plain, "is not a valid ha-promote-on-failure value", true,
     keep::second, keep::none, keep::none, keep::none, quorum_and_stream, no_other_replica},
    {"ha-promote-on-shutdown", group::ours, is_plain, "is not a valid ha-promote-on-shutdown value", true,
     keep::second, keep::none, keep::none, keep::none, quorum_and_stream, always_in_step},
    {"ha-sync-batch-size", group::ours, is_plain, "is not a valid ha-sync-batch-size value", true,
     keep::second, keep::none, keep::none, keep::none, quorum_and_stream, always_in_step},
    {"ha-sync-mode", group::ours, is_plain, "is not a valid ha-sync-mode value", true, keep::second,
     keep::none, keep::none, keep::none, quorum_and_stream, always_in_step},
    {"hash-header",
     group::ours,
     is_text,
     "is not a valid hash header",
     false,
     keep::none,
     keep::second,
     keep::second,
     keep::none,
     stream,
     {}},
    {"initial-cluster-size",
     group::general,
     is_number<0>,
     "is not a valid cluster size",
     false,
     keep::none,
     keep::none,
     keep::none,
     keep::first,
     classic_and_quorum,
     {}},
    {"max-age",
     group::general,
     is_max_age,
     "is not a valid max age",
     false,
     keep::none,
     keep::none,
     keep::none,
     keep::first,
     classic_and_quorum,
     {}},
    {"max-in-memory-bytes", group::general, is_number<0>, "is not a valid maximum memory in bytes", true,
     keep::least, keep::none, keep::none, keep::none, classic_and_stream, ignored},
    {"max-in-memory-length", group::general, is_number<0>, "is not a valid maximum memory in bytes", true,
     keep::least, keep::none, keep::none, keep::none, classic_and_stream, ignored},
    {"max-length",
     group::general,
     is_number<0>,
     "is not a valid maximum length",
     true,
     keep::least,
     keep::least,
     keep::least,
     keep::none,
     stream,
     {}},
    {"max-length-bytes",
     group::general,
     is_number<0>,
     "is not a valid maximum length in bytes",
     true,
     keep::least,
     keep::least,
     keep::least,
     keep::first,
     nobody,
     {}},
    {"message-ttl",
     group::general,
     is_number<0>,
     "is not a valid message TTL",
     true,
     keep::least,
     keep::least,
     keep::least,
     keep::none,
     stream,
     {}},
    {"overflow",
     group::general,
     is_overflow,
     "is not a valid overflow value",
     true,
     keep::second,
     keep::second,
     keep::first,
     keep::none,
     stream,
     {}},
    {"queue-leader-locator",
     group::general,
     is_locator,
     "is not a valid queue leader locator value",
     false,
     keep::none,
     keep::first,
     keep::first,
     keep::first,
     nobody,
     {}},
    {"queue-master-locator",
     group::locator,
     never,
     "use of deprecated queue-master-locator argument is not permitted",
     true,
     keep::none,
     keep::none,
     keep::none,
     keep::none,
     quorum_and_stream,
     {}},
    {"queue-mode", group::general, is_mode, "is not a valid queue-mode value", false, keep::none, keep::none,
     keep::none, keep::none, quorum_and_stream, ignored},
    {"queue-version", group::general, is_number<1, 2>, "is not a valid queue-version value", true,
     keep::second, keep::none, keep::none, keep::none, nobody, ignored},
    {"stream-filter-size-bytes",
     group::general,
     is_number<16, 255>,
     "is not a valid filter size. Valid range is 16-255",
     false,
     keep::none,
     keep::none,
     keep::none,
     keep::first,
     nobody,
     {}},
    {"stream-max-segment-size-bytes",
     group::general,
     is_number<0, 3'000'000'000>,
     "is not a valid segment size",
     false,
     keep::none,
     keep::none,
     keep::none,
     keep::first,
     classic_and_quorum,
     {}},
    {"target-group-size",
     group::quorum_queues,
     is_number<1>,
     "is not a valid qq target count value",
     true,
     keep::most,
     keep::none,
     keep::first,
     keep::none,
     classic_and_stream,
     {}},
}};
static_assert(std::is_sorted(keys.begin(), keys.end(),
                             [](const auto& a, const auto& b) { return a.key < b.key; }));

}  // namespace

const policy_key* find_policy_key(std::string_view key) {
  const auto found =
      std::lower_bound(keys.begin(), keys.end(), key,
                       [](const policy_key& rule, std::string_view name) { return rule.key < name; });
  return found != keys.end() && found->key == key ? &*found : nullptr;
}

}  // namespace posthorn
