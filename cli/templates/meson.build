# Embeds the files of `posthorn new`. cli/commands/new_service.cpp fills in their placeholders.
# No file lists an SDK as a dependency, because npm and pip would look for that name in a registry.
template_names = {
  'cpp': ['main.cpp', 'meson.build', 'messages.capnp', 'service.hpp', 'test.cpp'],
  'python': ['app.py', 'pyproject.toml', 'requirements.txt', 'test_app.py'],
  'ts': ['app.ts', 'biome.json', 'counter.test.ts', 'counter.ts', 'package.json', 'races.grit', 'tsconfig.json'],
}

# A C++ service is a node, so it gets the unit of posthornd, with its own program and directories.
node_unit = fs.read('../../deploy/posthorn.service.in')
foreach before, after : {
  'Posthorn message broker': '@NAME@, a Posthorn node',
  '@bindir@/posthornd': '/usr/local/bin/@NAME@',
  '@sysconfdir@/posthorn/posthorn.toml': '/etc/@NAME@/posthorn.toml --data-dir /var/lib/@NAME@',
  '@user@': 'DynamicUser=yes',
  'StateDirectory=posthorn': 'StateDirectory=@NAME@',
}
  assert(node_unit.contains(before), 'the unit of posthornd lacks ' + before)
  node_unit = node_unit.replace(before, after)
endforeach
worker_unit = fs.read('worker.service.in')
template_units = {
  'cpp': node_unit,
  'python': worker_unit.replace('@COMMAND@', '/opt/@NAME@/.venv/bin/python -u app.py'),
  'ts': worker_unit.replace('@COMMAND@', '/usr/bin/env node --import posthorn/register app.ts'),
}

# OUTPUT and DATA become volumes. A folder shared with macOS or Windows is slow, and may contain that system's programs.
dev_container_values = {
  'cpp': {
    '@PACKAGES@': 'clang libjemalloc-dev meson ninja-build pkg-config',
    '@OUTPUT@': 'build', '@PROGRAMS@': 'build', '@DATA@': 'data',
  },
  'python': {'@PACKAGES@': 'python3-venv', '@OUTPUT@': '.venv', '@PROGRAMS@': '.venv/bin', '@DATA@': '.posthorn'},
  'ts': {'@PACKAGES@': 'nodejs npm', '@OUTPUT@': 'node_modules', '@PROGRAMS@': 'node_modules/.bin', '@DATA@': '.posthorn'},
}

template_entries = []
foreach language, names : template_names
  ignored = fs.read(language / 'gitignore.in')
  texts = {'@NAME@.service': template_units[language], '.gitignore': ignored, '.dockerignore': ignored + '.git/\n'}
  foreach name : names + ['Containerfile', 'README.md']
    texts += {name: fs.read(language / name + '.in')}
  endforeach
  foreach name : ['Containerfile', 'devcontainer.json', 'setup.sh']
    text = fs.read('devcontainer' / name + '.in')
    if name == 'setup.sh'
      text += fs.read(language / 'setup.sh.in')
    endif
    foreach mark, value : dev_container_values[language]
      text = text.replace(mark, value)
    endforeach
    texts += {'.devcontainer' / name: text}
  endforeach
  foreach name, text : texts
    template_entries += '{"' + language + '", "' + name + '", R"template(' + text + ')template"}'
  endforeach
endforeach
configure_file(input: 'template_files.hpp.in', output: 'template_files.hpp', configuration: {'entries': ',\n'.join(template_entries)})
