"""Tests the recipes of docs/services/python-frameworks.md with the real libraries."""
