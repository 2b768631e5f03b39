# One libFuzzer program per <name>_fuzz.cpp; its corpus is corpus/<name>/. The stage `fuzz` runs each.
fuzz_deps = []
foreach name : ['mailbox_dep', 'amqp091_codec_dep']
  if is_variable(name)
    fuzz_deps += get_variable(name)
  endif
endforeach

# Parts of libraries that stand on Asio, and so are not built here as a whole.
fuzz_parts = {'proxy_fuzz': files('../../net/network.cpp', '../../net/proxy_protocol.cpp'),
  'form_fuzz': files('../../net/http/form.cpp'), 'page_fuzz': files('../../persist/lmdb/page_layout.cpp')}

fuzz_sources = run_command('sh', '-c', 'cd "$1" && ls | grep "_fuzz\\.cpp$" || true', 'sh',
  meson.current_source_dir(), check: true).stdout().strip()
if fuzz_sources != ''
  foreach source : fuzz_sources.split('\n')
    executable(fs.stem(source), source, fuzz_parts.get(fs.stem(source), []),
      include_directories: root_inc,
      dependencies: fuzz_deps,
      link_args: '-fsanitize=fuzzer')
  endforeach
endif
