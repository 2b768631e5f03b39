// posthorn transactions: lists and aborts the transactions that hold other clients back.
#include "base/answer_field.hpp"
#include "cli/commands/stats_table.hpp"
#include "cli/verb.hpp"

#include <string>
#include <utility>
#include <vector>

namespace posthorn {
namespace {

struct transaction_options {
  std::string vhost, name;  // Each is empty if its option is absent.

  [[nodiscard]] std::string path() const {
    return "/api/transactions/" + percent_encoded(vhost.empty() ? "/" : vhost) + '/' + percent_encoded(name);
  }
};

std::vector<listed_column> transaction_columns() {
  return {{"VHOST", "vhost"}, {"NAME", "name"},  {"PROTOCOL", "protocol"},
          {"STATE", "state"}, {"AGE", "age_ms"}, {"COORDINATOR", "coordinator"}};
}

exit_code print_transactions(const command_context& context, const transaction_options& given) {
  return show_stats_list(
      context, "/api/transactions" + (given.vhost.empty() ? "" : '/' + percent_encoded(given.vhost)),
      transaction_columns(), "there are no unfinished transactions");
}

exit_code print_transaction(const command_context& context, const transaction_options& given) {
  const auto found = fetch_stats(context, {"GET", given.path()});
  if (!found) return context.fail(found.error());
  if (context.is_json) return show_json(context, *found);
  boost::json::array rows;
  rows.push_back(*found);
  print_stats(context, rows, transaction_columns());
  if (text_at(*found, "protocol") == "kafka") {
    context.out << '\n';
    print_stats(context, rows,
                {{"PRODUCER", "producer_id"}, {"EPOCH", "producer_epoch"}, {"TIMEOUT", "timeout_ms"}});
  }
  context.out << "\nPARTICIPANTS\n";
  for (const auto& one : items_at(*found, "participants")) context.out << printable(cell_of(one)) << '\n';
  return exit_code::ok;
}

exit_code abort_named_transaction(const command_context& context, const transaction_options& given) {
  return order(context, "DELETE", given.path(), std::nullopt, "aborted the transaction " + given.name);
}

}  // namespace

void add_transactions(CLI::App& app, command_context& context) {
  auto* const group = app.add_subcommand("transactions", "List and abort unfinished transactions");
  group->require_subcommand(1);
  const auto list = add_verb(*group, context, "list", "List unfinished transactions", print_transactions);
  list.first->add_option("--vhost", list.second->vhost, "Only this virtual host")->option_text("NAME");
  const auto add = [&](const char* name, const char* help, decltype(&print_transaction) run) {
    const auto verb = add_verb(*group, context, name, help, run);
    verb.first->add_option("NAME", verb.second->name, "Its name in the list")
        ->required()
        ->check(
            [](const std::string& value) { return std::string{value.empty() ? "it must not be empty" : ""}; })
        ->option_text(" ");
    verb.first->add_option("--vhost", verb.second->vhost, "The virtual host (/)")->option_text("NAME");
  };
  add("show", "Show the participants of a transaction", print_transaction);
  add("abort", "Abort a transaction, unless it is committed", abort_named_transaction);
}

}  // namespace posthorn
