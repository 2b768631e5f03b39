"""The check before a deploy: docs/deploy-check.md."""
