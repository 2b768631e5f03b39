// posthorn keys: the keys of encryption at rest (docs/operating/encryption.md).
#include "base/answer_field.hpp"
#include "base/master_keys.hpp"
#include "cli/api_request.hpp"
#include "cli/verb.hpp"
#include "node/private_file.hpp"
#include "persist/lmdb/file_system.hpp"

#include <filesystem>
#include <string>

namespace posthorn {
namespace {

struct key_options {
  std::string file, vhost;
};

result<void> create_key_file(const std::filesystem::path& file) {
  std::error_code ignored;
  if (std::filesystem::exists(file, ignored))
    return refused(file.string() + " exists, and data may depend on its key: choose another file");
  if (auto written = write_private_file(file, generate_master_key()); !written) return written;
  return sync_directory(std::filesystem::absolute(file, ignored).parent_path());
}

exit_code run_keys_generate(const command_context& c, const key_options& o) {
  if (o.file == "-") {
    c.out << generate_master_key();
    return exit_code::ok;
  }
  if (const auto created = create_key_file(o.file); !created) return c.fail(created.error());
  if (!c.is_quiet && !c.is_json)
    c.out << "wrote a new master key to " << o.file << "; keep a copy: without it, the data cannot be read\n";
  return exit_code::ok;
}

exit_code run_keys_list(const command_context& c, const key_options&) {
  const auto keys = http_get_json(c.access, "/api/keys");
  if (!keys) return c.fail(keys.error());
  if (c.is_json) return show_json(c, *keys);
  show_list(c, items_at(*keys, "nodes"),
            {{"node", "name"}, {"master keys", "master_keys"}, {"in use", "master_key_in_use"}});
  c.out << '\n';
  return show_list(c, items_at(*keys, "vhosts"),
                   {{"vhost", "name"},
                    {"encrypted", "encrypted"},
                    {"key", "key"},
                    {"generation", "generation"},
                    {"master key", "master_key"}});
}

exit_code run_keys_rotate(const command_context& c, const key_options& o) {
  return order(c, "POST", "/api/keys/" + percent_encoded(o.vhost) + "/rotate", std::nullopt,
               "the virtual host '" + o.vhost + "' encrypts new data with a new key");
}

exit_code run_keys_rewrap(const command_context& c, const key_options&) {
  return order(c, "POST", "/api/keys/rewrap", std::nullopt,
               "all keys are wrapped with the first master key; remove an old one when `posthorn keys list` "
               "shows that no node uses it");
}

}  // namespace

void add_keys(CLI::App& app, command_context& context) {
  auto& group = *app.add_subcommand("keys", "Manage the keys of encryption at rest");
  group.require_subcommand(1);
  const auto [generate, output] =
      add_verb(group, context, "generate", "Create a master key; needs no node", run_keys_generate);
  generate->add_option("FILE", output->file, "A new file, or - for standard output")
      ->required()
      ->option_text(" ");
  add_verb(group, context, "list", "List the key ids of nodes and virtual hosts", run_keys_list);
  const auto [rotate, chosen] =
      add_verb(group, context, "rotate", "Give a virtual host a new data key", run_keys_rotate);
  rotate->add_option("VHOST", chosen->vhost, "The virtual host")->required()->option_text(" ");
  add_verb(group, context, "rewrap", "Wrap all keys with the first master key", run_keys_rewrap);
}

}  // namespace posthorn
