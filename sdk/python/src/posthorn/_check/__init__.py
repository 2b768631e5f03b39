"""The check before a deploy: docs/services/workflow-changes.md."""
