#include "cli/states/import_comparison.hpp"

#include "base/answer_field.hpp"
#include "cli/states/state_text.hpp"
#include "cli/terminal/text_table.hpp"

namespace posthorn {
namespace {

class import_comparison {
public:
  import_comparison(state_calls& calls, std::ostream& out) : calls_{calls}, out_{out} {}

  result<void> add(const import_batch& batch) {
    line_count += batch.lines.size();
    std::map<std::string, boost::json::array> by_kind;
    for (const auto& [name, index] : batch.actors) {
      if (check_name_of_actor(name)) by_kind[name.substr(0, name.find('/'))].emplace_back(name);
    }
    for (const auto& [kind, names] : by_kind) {
      const auto done = calls_.post_pages("export", {{"names", names}}, [&](const boost::json::value& page) {
        for (const auto& one : items_at(page, "lines")) compare(batch, one.as_string());
        for (const auto& one : items_at(page, "failed")) {
          if (part(one, "missing") == true) {
            ++new_count_;
          } else {
            show(text_at(one, "actor") + " cannot be compared: " + text_at(one, "reason"), "");
          }
        }
        return true;
      });
      // The import names each line of an unknown kind. Any other error would hide what is replaced.
      if (!done && done.error().detail != error_detail::not_found)
        return with_context("cannot compare with the stored states: ", done.error());
    }
    return {};
  }

  void finish() {
    if (shown_count_ > shown_max) out_ << "and " << counted(shown_count_ - shown_max, "more actor") << '\n';
    const auto other_count = line_count - changed_count_ - same_count_ - new_count_;
    out_ << counted(line_count, "line") << ": " << with_thousands(changed_count_) << " different, "
         << with_thousands(same_count_) << " equal, " << with_thousands(new_count_) << " new"
         << (other_count == 0 ? "" : ", " + with_thousands(other_count) + " not compared") << std::endl;
  }

  std::uint64_t line_count = 0;

private:
  static constexpr std::size_t shown_max = 100, fields_max = 10;

  void compare(const import_batch& batch, std::string_view stored_line) {
    auto stored = fields_of_json(stored_line);
    const auto actor = batch.actors.find(string_in(stored, "actor"));
    if (actor == batch.actors.end()) return;
    auto wanted = fields_of_json(batch.lines[actor->second].text);
    state_differences found{fields_max};
    // A line leaves what it lacks as it is. `maps` also replaces `mapBytes`.
    for (const char* const field :
         {"version", "state", "stateBytes", "maps", "mapBytes", "reminders", "messages"}) {
      if (wanted.contains(field)) found.compare(field, stored[field], wanted[field]);
    }
    if (wanted.contains("maps")) {
      found.compare("mapBytes", stored["mapBytes"], "");
      found.compare("mapTypes", stored["mapTypes"], wanted["mapTypes"]);
    }
    if (wanted.contains("types") || !wanted.contains("ifTag"))
      found.compare("types", stored["types"], wanted["types"] == "null" ? "" : wanted["types"]);
    ++(found.empty() ? same_count_ : changed_count_);
    if (!found.empty()) show(actor->first, found.text());
  }

  void show(const std::string& title, const std::string& details) {
    if (++shown_count_ <= shown_max) out_ << printable(title) << '\n' << details;
  }

  state_calls& calls_;
  std::ostream& out_;
  std::uint64_t shown_count_ = 0, changed_count_ = 0, same_count_ = 0, new_count_ = 0;
};

}  // namespace

result<std::uint64_t> compare_import(state_calls& calls, import_lines& lines, std::ostream& out) {
  for (import_comparison comparison{calls, out};;) {
    const auto batch = lines.next_batch();
    if (!batch) return batch.error();
    if (batch->lines.empty()) {
      comparison.finish();
      return comparison.line_count;
    }
    if (auto r = comparison.add(*batch); !r) return r.error();
  }
}

}  // namespace posthorn
