// The verbs of posthorn actors that find durable actors by an index, and that forget them.
#include "base/answer_field.hpp"
#include "base/json_text.hpp"
#include "cli/api_request.hpp"
#include "cli/erasure.hpp"
#include "cli/terminal/text_table.hpp"
#include "cli/verb.hpp"

#include <cstdint>
#include <string>

namespace posthorn {
namespace {

struct lifecycle_options {
  std::string name, index, value, after;
  std::uint64_t count = 100;
  bool is_prefix = false, has_all_traces = false;
};

exit_code search_by_index(const command_context& c, const lifecycle_options& o) {
  const auto found = http_get_list(
      c.access, "/api/actors/search?kind=" + percent_encoded(o.name) + "&index=" + percent_encoded(o.index) +
                    "&value=" + percent_encoded(o.value) + "&count=" + std::to_string(o.count) +
                    (o.after.empty() ? "" : "&after=" + percent_encoded(o.after)));
  if (!found) return c.fail(found.error());
  if (c.is_json) return show_json(c, *found);
  for (const auto& name : *found) c.out << printable(cell_of(name)) << '\n';
  return exit_code::ok;
}

exit_code forget_durable(const command_context& c, const lifecycle_options& o) {
  if (o.is_prefix) {
    if (const auto may = confirm_loss(c, [&] { return loss_of_actors(c.access, o.name, o.has_all_traces); });
        !may)
      return c.fail(may.error());
  }
  boost::json::object body{{o.is_prefix ? "prefix" : "name", o.name}};
  if (o.has_all_traces) body["all_traces"] = true;
  std::uint64_t count = 0, message_count = 0, reply_count = 0, letter_count = 0;
  for (bool has_more = true; has_more;) {
    const auto came = http_order_ok(c.access, {"POST", "/api/actors/forget", json_text(body)});
    const auto page = came ? json_value(came->body) : came.error();
    if (!page) {
      if (count != 0)
        c.err << "posthorn: " << with_thousands(count) << " actors were forgotten before this error\n";
      return c.fail(page.error());
    }
    count += number_at(*page, "forgotten");
    message_count += number_at(*page, "messages");
    reply_count += number_at(*page, "replies");
    letter_count += number_at(*page, "dead_letters");
    body["after"] = part(*page, "next");
    has_more = !body["after"].is_null();
  }
  boost::json::object totals{{"forgotten", count}};
  if (o.has_all_traces)
    totals.insert({{"messages", message_count}, {"replies", reply_count}, {"dead_letters", letter_count}});
  if (c.is_json) return show_json(c, totals);
  if (c.is_quiet) return exit_code::ok;
  c.out << with_thousands(count) << (count == 1 ? " actor is" : " actors are") << " forgotten\n";
  if (o.has_all_traces)
    c.out << "erased messages: " << with_thousands(message_count)
          << ", replies: " << with_thousands(reply_count)
          << ", dead letters: " << with_thousands(letter_count) << '\n';
  return exit_code::ok;
}

}  // namespace

void add_actor_lifecycle(CLI::App& app, command_context& context) {
  auto& group = *app.get_subcommand("actors");
  const auto [search, wanted] =
      add_verb(group, context, "search", "Find durable actors by their value in an index", search_by_index);
  search->add_option("KIND", wanted->name, "Such as booking")->required()->option_text(" ");
  search->add_option("INDEX", wanted->index, "The name of one of its indexes")->required()->option_text(" ");
  search->add_option("VALUE", wanted->value, "A text, a number, true, false or an enumerant")
      ->required()
      ->option_text(" ");
  search->add_option("--after", wanted->after, "Continue the list after this actor")->option_text("NAME");
  search->add_option("--count", wanted->count, "Maximum number of results (100)")
      ->check(CLI::Range(1, 10'000))
      ->option_text("N");
  const auto [forget, whom] =
      add_verb(group, context, "forget", "Erase a durable actor for good", forget_durable);
  forget->add_option("NAME", whom->name, "Actor name, such as order/7")->required()->option_text(" ");
  forget->add_flag("--prefix", whom->is_prefix, "Erase all actors whose names start with NAME");
  forget->add_flag("--all-traces", whom->has_all_traces, "Also erase its replies, messages and child runs");
  add_yes_flag(*forget, context);
}

}  // namespace posthorn
