// posthorn top: the node as it lives, on a screen that is drawn anew again and again.
#include "base/answer_field.hpp"
#include "cli/command.hpp"
#include "cli/terminal/human_time.hpp"
#include "cli/terminal/text_table.hpp"

#include <CLI/CLI.hpp>
#include <boost/json/array.hpp>
#include <boost/json/serialize.hpp>

#include <sys/ioctl.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cmath>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <thread>
#include <utility>

namespace posthorn {
namespace {

namespace json = boost::json;

struct top_options {
  unsigned interval = 2, count = 0;  // seconds; pictures, 0: until somebody ends it
  std::string sort = "rate";
};

constexpr std::size_t lines_above = 7, lines_otherwise = 24;

std::size_t lines_of_screen() {
  winsize size{};
  const bool is_known = ::ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_row > lines_above + 1;
  return is_known ? size.ws_row : lines_otherwise;
}

std::string rate_at(const json::value& from, const std::string& name) {
  const auto rate = decimal_at(part(from, name + "_details"), "rate").value_or(0);
  return with_thousands(static_cast<unsigned long long>(std::llround(std::max(0.0, rate))));
}

std::string whole_mebibytes(std::uint64_t bytes) { return with_thousands(bytes >> 20U) + " MiB"; }

std::string about_node(const json::value& overview) {
  const auto& passed = part(overview, "message_stats");
  const auto& waiting = part(overview, "queue_totals");
  const auto& objects = part(overview, "object_totals");
  const auto count = [](const json::value& from, std::string_view key) {
    return with_thousands(number_at(from, key));
  };
  const std::chrono::seconds uptime{number_at(overview, "uptime") / 1000};
  const bool is_low = part(overview, "mem_alarm") == true || part(overview, "disk_free_alarm") == true;
  std::string out = printable(text_at(overview, "node")) + ", up " + human_duration(uptime) +
                    (is_low ? ": PUBLISHERS BLOCKED, see `posthorn alarms list`" : "") + '\n';
  out += "per second  " + rate_at(passed, "publish") + " published, " + rate_at(passed, "deliver_get") +
         " delivered, " + rate_at(passed, "ack") + " acknowledged\n";
  out += "messages    " + count(waiting, "messages_ready") + " ready, " +
         count(waiting, "messages_unacknowledged") + " unacknowledged\n";
  out += "clients     " + count(objects, "connections") + " connections, " + count(objects, "channels") +
         " channels, " + count(objects, "consumers") + " consumers\n";
  out += "memory      " + whole_mebibytes(number_at(overview, "mem_used")) + ", disk free " +
         whole_mebibytes(number_at(overview, "disk_free")) + "\n\n";
  return out;
}

result<std::string> picture(const command_context& context, const top_options& wanted, std::size_t queues) {
  const auto overview = http_get_json(context.access, "/api/overview");
  if (!overview) return overview.error();
  const std::string field = wanted.sort == "rate"    ? "message_stats.publish_details.rate"
                            : wanted.sort == "ready" ? "messages_ready"
                                                     : wanted.sort;
  const auto page = http_get_json(context.access, "/api/queues?page=1&sort_reverse=true&page_size=" +
                                                      std::to_string(queues) + "&sort=" + field);
  if (!page) return page.error();
  if (context.is_json)
    return json::serialize(json::object{{"overview", *overview}, {"queues", part(*page, "items")}}) + '\n';
  using align = text_table::align;
  text_table table{{{"QUEUE", align::left},
                    {"READY", align::right},
                    {"UNACKED", align::right},
                    {"IN/S", align::right},
                    {"OUT/S", align::right},
                    {"CONSUMERS", align::right}}};
  const auto* const items = part(*page, "items").if_array();
  json::array queues_shown = items == nullptr ? json::array{} : *items;
  // Queues that are as busy stay where they are from one picture to the next.
  const auto place_of = [](const json::value& queue) {
    const auto rate = decimal_at(part(part(queue, "message_stats"), "publish_details"), "rate").value_or(0);
    return std::pair{-std::llround(rate), text_at(queue, "name")};
  };
  if (wanted.sort == "rate") {
    std::sort(queues_shown.begin(), queues_shown.end(),
              [&](const json::value& a, const json::value& b) { return place_of(a) < place_of(b); });
  }
  for (const auto& each : queues_shown) {
    const auto& passed = part(each, "message_stats");
    const auto vhost = text_at(each, "vhost");
    table.add_row({(vhost == "/" ? "" : vhost + ": ") + text_at(each, "name"),
                   with_thousands(number_at(each, "messages_ready")),
                   with_thousands(number_at(each, "messages_unacknowledged")), rate_at(passed, "publish"),
                   rate_at(passed, "deliver_get"), with_thousands(number_at(each, "consumers"))});
  }
  return about_node(*overview) + table.to_string(context.screen);
}

// On a terminal, each picture takes the place of the one before; elsewhere, there is one, unless more are asked for.
exit_code top(const command_context& context, const top_options& wanted) {
  const bool is_terminal = context.screen.columns != 0 && !context.is_json;
  const auto pictures = wanted.count != 0 ? wanted.count : is_terminal ? 0U : 1U;
  for (unsigned drawn = 0; pictures == 0 || drawn < pictures; ++drawn) {
    if (drawn != 0) std::this_thread::sleep_for(std::chrono::seconds{wanted.interval});
    const auto made =
        picture(context, wanted, (is_terminal ? lines_of_screen() : lines_otherwise) - lines_above - 1);
    if (!made) return context.fail(made.error());
    constexpr std::string_view home_and_clear = "\x1b[H\x1b[J";
    context.out << (is_terminal ? home_and_clear : "") << *made << std::flush;
    if (!context.out) return exit_code::cannot_write;
  }
  return exit_code::ok;
}

}  // namespace

void add_top(CLI::App& app, command_context& context) {
  const auto wanted = std::make_shared<top_options>();
  auto* const command = app.add_subcommand("top", "Show live message rates and the busiest queues");
  command->add_option("--interval", wanted->interval, "Time between updates (2)")
      ->option_text("SECONDS")
      ->check(CLI::Range(1, 3600));
  command->add_option("--count", wanted->count, "Exit after this many updates")->option_text("N");
  command->add_option("--sort", wanted->sort, "rate, ready, consumers or memory (rate)")
      ->option_text("BY")
      ->check(CLI::IsMember({"rate", "ready", "consumers", "memory"}));
  command->callback(
      [&context, wanted] { context.action = [&context, wanted] { return top(context, *wanted); }; });
}

}  // namespace posthorn
