#include "management/local/link_metrics.hpp"

#include "broker/telemetry/metrics_text.hpp"
#include "management/views/link_words.hpp"

#include <algorithm>
#include <array>
#include <optional>

namespace posthorn {
namespace {

constexpr std::array metered_link_states{link_state::starting, link_state::running, link_state::blocked,
                                         link_state::down};

}  // namespace

std::string link_count_metrics(const std::vector<link_report>& links) {
  metrics_text out;
  out.begin("posthorn_links", "gauge", "Shovels and federation links on this node.");
  for (const auto state : metered_link_states) {
    const auto count = std::count_if(links.begin(), links.end(),
                                     [state](const link_report& link) { return link.state == state; });
    out.add(static_cast<std::uint64_t>(count), {{"state", http::link_word(state)}});
  }
  return out.text();
}

std::string metrics_of_each_link(std::vector<link_report> links, const http::metrics_choice& chosen) {
  const auto lacks = [](const std::vector<std::string>& all, std::string_view one) {
    return std::find(all.begin(), all.end(), one) == all.end();
  };
  if (chosen.is_detailed && lacks(chosen.families, "link_metrics")) return {};
  if (!chosen.vhosts.empty())
    std::erase_if(links, [&](const link_report& link) { return lacks(chosen.vhosts, link.vhost); });

  metrics_text out;
  out.begin("posthorn_link_state", "gauge", "1 for the link's current state, 0 for the others.");
  for (const auto& link : links) {
    for (const auto state : metered_link_states) {
      out.add(link.state == state ? 1 : 0, {{"vhost", link.vhost},
                                            {"kind", http::link_word(link.kind)},
                                            {"name", link.name},
                                            {"id", link.id},
                                            {"state", http::link_word(state)}});
    }
  }
  const auto add = [&](const char* name, const char* type, const char* help, auto field) {
    out.begin(name, type, help);
    for (const auto& link : links) {
      const std::optional<std::uint64_t> value = link.*field;
      if (!value) continue;
      out.add(*value, {{"vhost", link.vhost},
                       {"kind", http::link_word(link.kind)},
                       {"name", link.name},
                       {"id", link.id}});
    }
  };
  add("posthorn_link_forwarded_total", "counter", "Messages forwarded.", &link_report::forwarded);
  add("posthorn_link_failures_total", "counter", "Failures, including failed attempts to connect.",
      &link_report::failures);
  add("posthorn_link_returned_total", "counter", "Messages requeued at the source.", &link_report::returned);
  add("posthorn_link_pending_messages", "gauge", "Messages taken from the source and not yet confirmed.",
      &link_report::pending);
  add("posthorn_link_lag_messages", "gauge", "Messages that are pending, or ready at the source.",
      &link_report::lag);
  return out.text();
}

}  // namespace posthorn
