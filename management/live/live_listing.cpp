#include "management/live/live_listing.hpp"

#include "base/json_text.hpp"
#include "management/live/live_tree.hpp"

#include <string>
#include <utility>

namespace posthorn::http {

void live_listing::add_to(live_snapshot& tree, std::size_t in_cell,
                          const std::function<boost::json::object(std::size_t)>& row_of) const {
  // A frame of cells cannot name this slot, so no actor has it.
  constexpr std::uint32_t own_slot = 1U << 24U;
  boost::json::object row;
  row["parent"] = parent;
  row["slot"] = own_slot;
  row["path"] = json_of_text(path);
  row["kind"] = json_of_text(kind);
  row["strategy"] = "dynamic";
  row["state"] = "running";
  row["slots"] = cells.size();
  row["children"] = cells.size();
  row["restarts_left"] = nullptr;
  row["restarts_of"] = nullptr;
  row["period_ms"] = nullptr;
  row["waiting"] = waiting;
  row["handled"] = 0;
  row["broken"] = 0;
  if (cells.size() <= live_tree::few) {
    boost::json::object singles;
    for (std::size_t slot = 0; slot < cells.size(); ++slot) singles[std::to_string(slot)] = row_of(slot);
    row["singles"] = std::move(singles);
  }
  tree.rows.push_back({std::to_string(number), json_text(row)});
  tree.groups.push_back({number, merged_cells(cells, in_cell)});
}

}  // namespace posthorn::http
