#include "management/live/live_subscription.hpp"

#include "base/json_text.hpp"
#include "base/readable_text.hpp"

#include <boost/json/object.hpp>

#include <algorithm>
#include <array>
#include <limits>
#include <utility>

namespace posthorn::http {
namespace {

namespace json = boost::json;

constexpr std::array<std::pair<std::string_view, live_subject>, 10> live_subjects{{
    {"health", live_subject::health},
    {"tree", live_subject::tree},
    {"failures", live_subject::failures},
    {"actor", live_subject::actor},
    {"queues", live_subject::queues},
    {"connections", live_subject::connections},
    {"streams", live_subject::streams},
    {"exchanges", live_subject::exchanges},
    {"kinds", live_subject::kinds},
    {"cluster", live_subject::cluster},
}};

constexpr std::array<std::pair<std::string_view, live_figure>, 3> live_figures{
    {{"waiting", live_figure::waiting}, {"rate", live_figure::rate}, {"restarts", live_figure::restarts}}};

template <class Table>
auto find_named(const Table& table, std::string_view name) -> std::optional<decltype(table[0].second)> {
  for (const auto& [known, value] : table) {
    if (known == name) return value;
  }
  return std::nullopt;
}

// Reads the members of a request. The first that is wrong is told.
class live_reader {
public:
  explicit live_reader(const json::object& from) : from_{from} {}

  std::string_view text(std::string_view name) {
    const auto* const found = present(name);
    if (found == nullptr) return {};
    if (!found->is_string()) return fail(name, "a string"), std::string_view{};
    return {found->get_string().data(), found->get_string().size()};
  }
  std::optional<std::uint64_t> number(std::string_view name, std::uint64_t max) {
    const auto* const found = present(name);
    if (found == nullptr) return std::nullopt;
    const bool is_one =
        found->is_int64() && found->get_int64() >= 0 && static_cast<std::uint64_t>(found->get_int64()) <= max;
    if (!is_one) return fail(name, "an integer up to " + std::to_string(max)), std::nullopt;
    return static_cast<std::uint64_t>(found->get_int64());
  }
  [[nodiscard]] const json::value* present(std::string_view name) const {
    const auto* const found = from_.if_contains(name);
    return found == nullptr || found->is_null() ? nullptr : found;
  }
  void fail(std::string_view name, const std::string& expected) {
    if (fault_.empty()) fault_ = std::string{name} + " must be " + expected;
  }
  [[nodiscard]] const std::string& fault() const noexcept { return fault_; }

private:
  const json::object& from_;
  std::string fault_;
};

live_request live_want_of(live_reader& in, std::uint32_t id) {
  live_subscription out;
  out.id = id;
  const auto subject = find_named(live_subjects, in.text("what"));
  if (!subject) {
    return live_fault{id, 404, "there is no view " + in_quotes(in.text("what").substr(0, 64))};
  }
  out.what = *subject;
  if (in.present("path") != nullptr) out.path = in.text("path");
  if (in.present("vhost") != nullptr) out.vhost = in.text("vhost");
  if (in.present("node") != nullptr) out.node = in.text("node");
  if (in.present("figure") != nullptr) {
    if (const auto figure = find_named(live_figures, in.text("figure")))
      out.figure = *figure;
    else
      in.fail("figure", "waiting, rate or restarts");
  }
  if (const auto slot = in.number("slot", std::numeric_limits<std::uint32_t>::max()))
    out.slot = static_cast<std::uint32_t>(*slot);
  out.filter = in.text("filter");
  auto sort = in.text("sort");
  out.is_reverse = sort.starts_with('-');
  if (out.is_reverse) sort.remove_prefix(1);
  out.sort = sort;
  constexpr std::uint64_t any = std::numeric_limits<std::int32_t>::max();
  out.cells = in.number("cells", any).value_or(out.cells);
  out.cells = std::clamp<std::size_t>(out.cells, 1, live_subscription::cells_max);
  out.from = in.number("from", any).value_or(out.from);
  out.count =
      std::min(in.number("count", any).value_or(out.count), std::uint64_t{live_subscription::rows_max});
  if (!in.fault().empty()) return live_fault{id, 400, in.fault()};
  return out;
}

}  // namespace

std::chrono::milliseconds interval_of(live_subject what) noexcept {
  using std::chrono::milliseconds;
  switch (what) {
    case live_subject::tree:
    case live_subject::failures: return milliseconds{100};
    case live_subject::actor: return milliseconds{500};
    default: return milliseconds{1000};
  }
}

std::string live_subscription::key() const {
  std::string out = std::to_string(static_cast<int>(what));
  const auto add = [&](std::string_view part) {
    out += ' ' + std::to_string(part.size()) + ':';
    out += part;
  };
  add(path);
  add(vhost.value_or(""));
  add(node);
  add(filter);
  add(sort);
  add(slot ? std::to_string(*slot) : "");
  for (const std::size_t number : {std::size_t{vhost.has_value()}, std::size_t{is_reverse}, cells,
                                   static_cast<std::size_t>(figure), from, count})
    out += ' ' + std::to_string(number);
  return out;
}

live_request live_request_of(std::string_view text) {
  const auto parsed = json_value(text);
  if (!parsed) return live_fault{{}, 400, parsed.error().text};
  if (!parsed->is_object()) return live_fault{{}, 400, "the request is not a JSON object"};
  live_reader in{parsed->get_object()};
  const auto op = in.text("op");
  if (op == "pause") return live_pause{};
  const auto id = in.number("id", std::numeric_limits<std::uint32_t>::max());
  if (!id) return live_fault{{}, 400, in.fault().empty() ? "the field 'id' is required" : in.fault()};
  const auto which = static_cast<std::uint32_t>(*id);
  if (op == "want") return live_want_of(in, which);
  if (op == "drop") return live_drop{which};
  if (op != "got") return live_fault{which, 400, "'op' must be want, got, drop or pause"};
  const auto seq = in.number("seq", std::numeric_limits<std::uint32_t>::max());
  if (!seq) return live_fault{which, 400, "'got' requires the 'seq' of an update"};
  return live_got{which, static_cast<std::uint32_t>(*seq)};
}

std::string live_error_text(const live_fault& fault) {
  json::object out;
  if (fault.id) out["id"] = *fault.id;
  out["error"] = json::object{{"status", fault.status}, {"reason", json_of_text(fault.reason)}};
  return json_text(out);
}

}  // namespace posthorn::http
