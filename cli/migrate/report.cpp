#include "cli/migrate/report.hpp"

#include "cli/terminal/text_table.hpp"

#include <algorithm>
#include <array>
#include <cmath>
#include <utility>

namespace posthorn::migration {
namespace {

constexpr auto numeric = text_table::align::right;
// In the order of `outcome`.
constexpr std::array outcome_names{"copy", "same", "differs", "skipped", "unsupported"};

std::string outcome_table(const plan& planned, const terminal& screen) {
  std::map<std::string, std::array<std::uint64_t, outcome_names.size()>> counts;
  for (const auto& each : planned.objects) ++counts[each.section].at(static_cast<std::size_t>(each.what));
  std::vector<text_table::column> columns{{"definitions"}};
  for (const auto* name : outcome_names) columns.push_back({name, numeric});
  text_table table{std::move(columns)};
  for (const auto& [section, numbers] : counts) {
    std::vector<std::string> cells{section};
    for (const auto number : numbers) cells.push_back(with_thousands(number));
    table.add_row(std::move(cells));
  }
  return table.to_string(screen);
}

std::vector<std::string> objects_with(outcome what, const plan& planned) {
  std::vector<std::string> out;
  for (const auto& each : planned.objects) {
    if (each.what != what) continue;
    const auto kind = each.section == "policies" ? "policy" : each.section.substr(0, each.section.size() - 1);
    out.push_back(kind + ' ' + each.name.shown() + (each.reason.empty() ? "" : ": " + each.reason));
  }
  return out;
}

std::string consumers_cell(const std::vector<std::string>& consumers) {
  std::map<std::string, std::size_t> counts;
  for (const auto& each : consumers) ++counts[each];
  std::string out;
  for (const auto& [who, count] : counts)
    out += (out.empty() ? "" : ", ") + who + (count == 1 ? "" : " (" + std::to_string(count) + ')');
  return out.empty() ? "-" : out;
}

}  // namespace

std::string titled_list(const std::string& title, const std::vector<std::string>& lines, bool lists_all) {
  constexpr std::size_t lines_max = 10;
  if (lines.empty()) return {};
  const auto shown = lists_all ? lines.size() : std::min(lines.size(), lines_max);
  auto out = '\n' + printable(title) + ":\n";
  for (std::size_t i = 0; i < shown; ++i) out += "  " + printable(lines[i]) + '\n';
  if (shown < lines.size())
    out += "  and " + with_thousands(lines.size() - shown) + " more; --all lists them\n";
  return out;
}

json::array json_list(const std::vector<std::string>& lines) {
  return json::array(lines.begin(), lines.end());
}

std::string plan_text(const plan& planned, const terminal& screen, bool lists_all) {
  auto out = outcome_table(planned, screen) + "\nTo link: " + counted(planned.queue_count, "queue") +
             " with about " + counted(planned.message_count, "message") + ".\n";
  if (lists_all) out += titled_list("To copy", objects_with(outcome::copied, planned), true);
  out +=
      titled_list("Different here, and left unchanged", objects_with(outcome::differs, planned), lists_all);
  out += titled_list("Skipped", objects_with(outcome::skipped, planned), lists_all);
  out += titled_list("Not supported", objects_with(outcome::unsupported, planned), lists_all);
  out += titled_list("Warnings", planned.warnings, lists_all);
  for (const auto& [text, names] : planned.notes) {
    std::vector<std::string> lines;
    for (const auto& name : names) lines.push_back(name.shown());
    out += titled_list(text, lines, lists_all);
  }
  return out;
}

json::object plan_json(const plan& planned) {
  json::array objects, notes;
  for (const auto& each : planned.objects) {
    objects.push_back(json::object{{"section", each.section},
                                   {"vhost", each.name.vhost},
                                   {"name", each.name.name},
                                   {"outcome", outcome_names.at(static_cast<std::size_t>(each.what))},
                                   {"reason", each.reason}});
  }
  for (const auto& [text, names] : planned.notes) {
    for (const auto& name : names)
      notes.push_back(json::object{{"vhost", name.vhost}, {"name", name.name}, {"note", text}});
  }
  return {{"objects", objects},
          {"queues", planned.queue_count},
          {"messages", planned.message_count},
          {"notes", notes},
          {"warnings", json_list(planned.warnings)},
          {"obstacles", json_list(planned.obstacles)}};
}

std::string backlog_text(const backlog& now, const terminal& screen, bool lists_all) {
  text_table table{{{"vhost"},
                    {"queue"},
                    {"ready", numeric},
                    {"unacked", numeric},
                    {"in/s", numeric},
                    {"consumers there"},
                    {"link"},
                    {"moved", numeric},
                    {"consumers here", numeric}}};
  std::vector<std::string> errors;
  std::uint64_t left = 0;
  for (const auto& each : now.queues) {
    table.add_row({each.name.vhost, each.name.name, each.is_counted ? with_thousands(each.ready) : "?",
                   with_thousands(each.unacked), std::to_string(std::llround(std::ceil(each.publish_rate))),
                   consumers_cell(each.consumers), each.is_linked ? each.link_state : "-",
                   with_thousands(each.forwarded), with_thousands(each.consumers_here)});
    left += each.ready + each.unacked;
    if (!each.link_error.empty()) errors.push_back("queue " + each.name.shown() + ": " + each.link_error);
  }
  const auto step = next_step(now, {});
  auto out = table.to_string(screen) + titled_list("Failing links", errors, lists_all) +
             titled_list("Still using the source", step.clients, lists_all) +
             titled_list("Cannot be moved", step.stuck, lists_all) + "\nThe source has " +
             counted(left, "message") + " and " + counted(now.clients.size(), "client connection") + ".\n";
  if (now.is_outdated) return out + "Queues or policies have changed: run `posthorn migrate` again.\n";
  return step.is_refused ? out : out + "Next: `posthorn migrate finish`.\n";
}

json::object backlog_json(const backlog& now) {
  json::array queues, clients;
  for (const auto& each : now.queues) {
    queues.push_back(json::object{{"vhost", each.name.vhost},
                                  {"name", each.name.name},
                                  {"ready", each.is_counted ? json::value(each.ready) : json::value()},
                                  {"unacked", each.unacked},
                                  {"publish_rate", each.publish_rate},
                                  {"consumers", json_list(each.consumers)},
                                  {"link", each.link_state},
                                  {"link_error", each.link_error},
                                  {"moved", each.forwarded},
                                  {"ready_here", each.ready_here},
                                  {"consumers_here", each.consumers_here}});
  }
  for (const auto& [connection, user, label] : now.clients)
    clients.push_back(json::object{
        {"vhost", connection.vhost}, {"name", connection.name}, {"user", user}, {"connection_name", label}});
  const auto step = next_step(now, {});
  return {{"queues", queues},
          {"clients", clients},
          {"source_links", json_list(now.source_links)},
          {"cannot_be_moved", json_list(step.stuck)},
          {"outdated", now.is_outdated},
          {"can_finish", !step.is_refused}};
}

}  // namespace posthorn::migration
