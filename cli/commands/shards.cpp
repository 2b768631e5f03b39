// The verbs of posthorn actors that list and split the shards of durable actors.
#include "base/answer_field.hpp"
#include "base/json_text.hpp"
#include "cli/api_request.hpp"
#include "cli/terminal/text_table.hpp"
#include "cli/verb.hpp"

#include <algorithm>
#include <chrono>
#include <cmath>
#include <cstdint>
#include <string>
#include <thread>

namespace posthorn {
namespace {

struct shard_options {
  std::string name;
  std::uint32_t count = 0;
  bool no_wait = false, with_load = false;
};

result<boost::json::array> shards_of(const command_context& c, const std::string& name) {
  return http_get_list(c.access,
                       "/api/actors/shards" + (name.empty() ? "" : "?name=" + percent_encoded(name)));
}

// The nodes only count turns, so the rate takes two samples.
exit_code show_shard_load(const command_context& c, const shard_options& o) {
  const auto path = "/api/actors/load" + (o.name.empty() ? "" : "?name=" + percent_encoded(o.name));
  const auto before = http_get_json(c.access, path);
  if (!before) return c.fail(before.error());
  const auto begun = std::chrono::steady_clock::now();
  std::this_thread::sleep_for(std::chrono::seconds{1});
  const auto after = http_get_json(c.access, path);
  if (!after) return c.fail(after.error());
  const std::chrono::duration<double> elapsed = std::chrono::steady_clock::now() - begun;
  auto shards = items_at(*after, "shards");
  for (auto& one : shards) {
    if (!one.is_object()) continue;
    auto& rate = one.get_object()["turns_per_second"];
    for (const auto& earlier : items_at(*before, "shards")) {
      const auto from = number_at(earlier, "turns"), to = number_at(one, "turns");
      if (part(earlier, "id") == part(one, "id") && part(one, "leader").is_string() &&
          part(earlier, "leader") == part(one, "leader") && to >= from)
        rate = std::llround(static_cast<double>(to - from) / elapsed.count());
    }
  }
  if (c.is_json) return show_json(c, shards);
  constexpr auto right = text_table::align::right;
  text_table table{{{"NAME"}, {"SHARD", right}, {"LEADER"}, {"TURNS/S", right}, {"ACTORS", right}}};
  for (const auto& one : shards) {
    const auto& actors = part(one, "actors");
    table.add_row(
        {text_at(one, "name"), cell_of(part(one, "id")), cell_of(part(one, "leader")),
         cell_of(part(one, "turns_per_second")),
         cell_of(part(actors, "count")) + (part(actors, "exact") == boost::json::value(false) ? "+" : "")});
  }
  c.out << table.to_string(c.screen);
  return exit_code::ok;
}

exit_code show_shards(const command_context& c, const shard_options& o) {
  if (o.with_load) return show_shard_load(c, o);
  const auto shards = shards_of(c, o.name);
  if (!shards) return c.fail(shards.error());
  if (c.is_json) return show_json(c, *shards);
  constexpr auto right = text_table::align::right;
  text_table table{
      {{"NAME"}, {"SHARD", right}, {"SHARE", right}, {"LEADER"}, {"REPLICAS"}, {"SPLITS INTO", right}}};
  for (const auto& one : *shards) {
    std::string replicas;
    for (const auto& replica : items_at(one, "replicas"))
      replicas += (replicas.empty() ? "" : ", ") + text_at(replica, "node");
    const auto& share = part(one, "share");
    const auto tenths = share.is_number() ? std::lround(share.to_number<double>() * 1000) : 0;
    table.add_row({text_at(one, "name"), cell_of(part(one, "id")),
                   std::to_string(tenths / 10) + '.' + std::to_string(tenths % 10) + " %",
                   cell_of(part(one, "leader")), replicas, cell_of(part(one, "splits_into"))});
  }
  c.out << table.to_string(c.screen);
  return exit_code::ok;
}

exit_code split_shards(const command_context& c, const shard_options& o) {
  constexpr std::chrono::seconds standstill_max{60};
  const auto body = json_text(boost::json::object{{"name", o.name}, {"shards", o.count}});
  if (const auto planned = http_order_ok(c.access, {"POST", "/api/actors/reshard", body}); !planned)
    return c.fail(planned.error());
  std::size_t known_count = 0;
  auto progress_at = std::chrono::steady_clock::now();
  while (true) {
    const auto shards = shards_of(c, o.name);
    if (!shards) return c.fail(shards.error());
    const bool is_done = std::none_of(shards->begin(), shards->end(), [](const auto& one) {
      return !part(one, "splits_into").is_null() || part(one, "leader").is_null();
    });
    if (is_done || o.no_wait) {
      if (c.is_json) return show_json(c, *shards);
      if (!c.is_quiet)
        c.out << printable(o.name) << (is_done ? " has " : " will have ") << o.count
              << (o.count == 1 ? " shard\n" : " shards\n");
      return exit_code::ok;
    }
    const auto now = std::chrono::steady_clock::now();
    if (std::exchange(known_count, shards->size()) != shards->size()) progress_at = now;
    if (now - progress_at > standstill_max) {
      return c.fail(
          overloaded("the split has made no progress for a minute, and goes on by itself when it can: see "
                     "`posthorn actors shards`, and the log of the first shard's leader"));
    }
    std::this_thread::sleep_for(std::chrono::milliseconds{100});
  }
}

}  // namespace

void add_shards(CLI::App& app, command_context& context) {
  auto& group = *app.get_subcommand("actors");
  const auto [list, which] =
      add_verb(group, context, "shards", "List the shards of durable actors", show_shards);
  list->add_option("NAME", which->name, "A kind or a service (all)")->option_text(" ");
  list->add_flag("--load", which->with_load, "Count actors, and measure turns for one second");
  const auto [split, wanted] =
      add_verb(group, context, "reshard", "Split the shards of a kind or a service", split_shards);
  split->add_option("NAME", wanted->name, "A kind or a service")->required()->option_text(" ");
  split->add_option("--shards", wanted->count, "The new number of shards, up to 256")
      ->required()
      ->check(CLI::Range(1, 256))
      ->option_text("N");
  split->add_flag("--no-wait", wanted->no_wait, "Return as soon as the split is planned");
}

}  // namespace posthorn
