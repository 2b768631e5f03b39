#include "cluster/queues/schema_gate.hpp"

#include "cluster/schema/shared_schema.hpp"

#include <algorithm>

namespace posthorn::cluster {

namespace {

// A node without a majority, or with a full disk, may never catch up. It goes on with the queues that it knows.
constexpr std::chrono::seconds schema_wait_max{3};

// Deliveries, confirms and receipts mean the same under every schema. A publish may be refused because its queue is gone.
bool depends_on_schema(const traffic_item& item) {
  const auto* news = std::get_if<client_news>(&item);
  if (news == nullptr)
    return std::holds_alternative<queue_call>(item) || std::holds_alternative<parcel>(item);
  if (const auto* told = std::get_if<settled>(&news->what))
    return std::any_of(told->settlements.begin(), told->settlements.end(),
                       [](const auto& s) { return s.rejected; });
  return !std::holds_alternative<deliver>(news->what);
}

}  // namespace

schema_gate::schema_gate(links& network, shared_schema& schema, taker take)
    : network_{network}, schema_{schema}, take_{std::move(take)} {
  schema_.on_followed([this] { take_early(); });
}

void schema_gate::name_index(traffic& out) const {
  // A node that has only its store's schema so far names no index.
  if (schema_.followed_index() == 0) return;
  if (!out.lead.claimed.empty() || std::any_of(out.items.begin(), out.items.end(), depends_on_schema))
    out.schema_index = schema_.known_index();
}

void schema_gate::on_frame(node_number from, const frame& come) {
  auto read = traffic_in(come);
  if (!read) return network_.drop(from, read.error().text);
  // An invitation outdates all earlier news of its group, and a late answer would remove the node from the
  // holder set.
  if (read->lead.group != group_id{} && read->lead.step == lead_step::invite) return take_(from, *read);
  auto& early = early_[from];
  if (!early.empty() || waits(*read)) return early.push_back(std::move(*read));
  take_(from, *read);
}

void schema_gate::on_down(node_number node) {
  const auto waiting = early_.extract(node);
  if (waiting.empty()) return;
  for (auto& come : waiting.mapped()) take_(node, come);
}

bool schema_gate::waits(const traffic& come) {
  const auto followed = schema_.followed_index();
  if (come.schema_index <= followed || followed < overdue_index_) return false;
  if (awaited_index_ < come.schema_index) {
    awaited_index_ = come.schema_index;
    network_.after(schema_wait_max, [this, index = awaited_index_] {
      overdue_index_ = std::max(overdue_index_, index);
      take_early();
    });
  }
  return true;
}

// A frame leaves its list first, so that it is not taken again after an exception.
void schema_gate::take_early() {
  for (auto& [from, early] : early_) {
    while (!early.empty() && !waits(early.front())) {
      auto come = std::move(early.front());
      early.pop_front();
      take_(from, come);
    }
  }
}

}  // namespace posthorn::cluster
