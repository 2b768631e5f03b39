"""Makes the packages that do not need Debian: the archive, the npm packages and the wheels. docs/start/installing.md describes them."""
