"""The check before a deploy: docs/services/deploy-check.md."""
