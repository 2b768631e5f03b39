# The manual as a site. hooks.py adds the pages and the navigation.
site_name: Posthorn
docs_dir: assets
site_dir: ../../build-docs
use_directory_urls: false
strict: true
hooks: [hooks.py]
theme:
  name: material
  font: false  # The default fonts come from another host.
  logo: dashboard/icon.svg
  favicon: dashboard/icon.svg
  palette: {primary: white, accent: indigo}
extra:
  generator: false
extra_css: [manual.css]
extra_javascript: [tabs.js]
markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences
  - pymdownx.tabbed: {alternate_style: true}
  - toc: {permalink: true}
